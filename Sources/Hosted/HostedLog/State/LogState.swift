import Support

/// Everything that should exist in a node's hosted registries and modules: the result of applying its log.
///
/// This is the core of replication. It has no clock, random source or I/O. To change it, turn records into log entries
/// with `entries(for:run:)`, make those durable, and `apply` them.
package struct LogState: Sendable {
    struct Run {
        let id: UInt64
        let start: UInt64
    }

    var table = RecordTable()
    var runs: [Run] = []
    package internal(set) var position: UInt64 = 0
    /// How far the log of each peer has been read.
    package internal(set) var cursors: [String: LogCursor] = [:]
    package private(set) var uses = BlobUses()
    package private(set) var uploads = PendingUploads()
    package private(set) var protections = Protections()
    /// Whether there is or was a record of content, rather than only of protections.
    package private(set) var hasContent = false
    private var tagsByManifest = ManifestTags()
    private var tagsByRepository: [String: Set<String>] = [:]
    /// For each manifest, the number of existing indexes that list it.
    private var parentCounts = CountedSet<KeyFingerprint>()

    package init() {}

    // MARK: reading

    package var count: Int { table.count }

    /// All records, including those of deleted names, in log order.
    package var records: some Sequence<HostedRecord> {
        table.slots.lazy.compactMap { [table] in table.record(in: $0) }
    }

    package func record(_ key: HostedKey) -> HostedRecord? { table[key].flatMap(table.record) }

    /// Returns a manifest if it exists.
    package func manifest(_ digest: Digest, in repository: String) -> ManifestRecord? {
        guard let slot = table[.manifest(repository: repository, digest)], slot.isCounted else { return nil }
        return table.record(in: slot)?.winner?.value.manifest
    }

    /// Returns the target of a tag. A tag exists only while its manifest does.
    package func target(ofTag tag: String, in repository: String) -> Digest? {
        guard let digest = record(.tag(repository: repository, tag))?.value?.target,
            exists(.manifest(repository: repository, digest))
        else { return nil }
        return digest
    }

    /// Returns a module version, such as `corp.example/lib@v1.2.0`, if it exists.
    package func module(_ version: String) -> ModuleRecord? { record(.module(version))?.value?.module }

    /// Returns the tags that point to a digest, even if its manifest does not exist.
    package func tags(of digest: Digest, in repository: String) -> Set<String> {
        tagsByManifest[.manifest(repository: repository, digest)]
    }

    /// Returns the existing tags of a repository, in no particular order.
    package func tags(in repository: String) -> [String] {
        (tagsByRepository[repository] ?? []).filter { target(ofTag: $0, in: repository) != nil }
    }

    /// Whether an existing index of the repository lists the manifest.
    package func isListedByIndex(_ digest: Digest, in repository: String) -> Bool {
        parentCounts.contains(KeyFingerprint(.manifest(repository: repository, digest)))
    }

    /// Whether the key is a manifest that a tag or an index leads to, so that users know it by another name.
    package func isReferenced(_ key: HostedKey) -> Bool {
        !tagsByManifest[key].isEmpty || parentCounts.contains(KeyFingerprint(key))
    }

    /// Whether a client deleted the blob from the repository, and has not uploaded it since.
    package func isDeleted(blob digest: Digest, in repository: String) -> Bool {
        record(.blob(repository: repository, digest)).map { $0.value == nil } ?? false
    }

    package func exists(_ key: HostedKey) -> Bool {
        switch key {
        case .tag(let repository, let tag): target(ofTag: tag, in: repository) != nil
        case .manifest, .protection: table[key]?.isCounted ?? false
        case .blob(let repository, let digest):
            uses.contains(digest, in: key.group) && !isDeleted(blob: digest, in: repository)
        case .module(let version): module(version) != nil
        }
    }

    /// Returns everything that a client needs to pull a name: its manifests with all platforms and their blobs, or
    /// the files of a module version.
    package func blobs(of key: HostedKey) -> [HostedBlob] {
        let repository = key.group.description
        var pending: [Digest]
        switch key {
        case .module(let version): return module(version)?.files ?? []
        case .blob, .protection: return []
        case .tag(_, let tag): pending = target(ofTag: tag, in: repository).map { [$0] } ?? []
        case .manifest(_, let digest): pending = [digest]
        }
        var (blobs, manifests, layers) = ([HostedBlob](), Set<Digest>(), Set<Digest>())
        while let digest = pending.popLast() {
            guard let manifest = manifest(digest, in: repository), manifests.insert(digest).inserted else {
                continue
            }
            blobs.append(HostedBlob(digest, size: manifest.size))
            blobs += manifest.blobs.filter {
                layers.insert($0.digest).inserted && !isDeleted(blob: $0.digest, in: repository)
            }
            pending += manifest.children
        }
        return blobs
    }

    /// Returns the manifests and blobs of those platforms of an index that exist.
    package func blobs(ofPlatforms index: ManifestRecord, in repository: String) -> [HostedBlob] {
        var seen: Set<Digest> = []
        return index.children.flatMap { blobs(of: .manifest(repository: repository, $0)) }
            .filter { seen.insert($0.digest).inserted }
    }

    // MARK: changing

    /// Returns the log entries that merge `records` into this state. Records that add nothing are omitted.
    /// - Parameter run: the random ID of this run of the node.
    package func entries(for records: [HostedRecord], run: UInt64) -> [LogEntry] {
        var (result, next) = ([LogEntry](), position)
        for record in records {
            let known = self.record(record.key)
            let merged = known?.merged(with: record) ?? record
            guard merged != known else { continue }
            if result.isEmpty, runs.last?.id != run { result.append(.run(id: run, start: position)) }
            next += 1
            result.append(.record(merged, position: next))
        }
        return result
    }

    /// - Returns: the keys whose effective state may have changed.
    @discardableResult
    package mutating func apply(_ entry: LogEntry) -> [HostedKey] {
        switch entry {
        case .run(let id, let start):
            runs.append(Run(id: id, start: start))
            position = max(position, start)
        case .record(let record, let position): return merge(record, at: position)
        case .cursor(let peer, let cursor): cursors[peer] = cursor
        case .upload(let repository, let blob, let time):
            uploads.add(PendingUploads.Upload(repository: repository, blob: blob, time: time))
        case .uploadEnded(let repository, let digest): uploads.remove(digest, from: repository)
        }
        return []
    }

    private mutating func merge(_ given: HostedRecord, at position: UInt64) -> [HostedKey] {
        let record = self.record(given.key)?.merged(with: given) ?? given
        let key = record.key
        if case .protection = key {} else { hasContent = true }
        let typeBefore = visibleType(of: key)
        var children = setCounted(key, false)
        table.append(record, at: position)
        self.position = max(self.position, position)
        children += setCounted(key, shouldCount(key))
        var changed = [key]
        if visibleType(of: key) != typeBefore { changed += tagKeys(of: key) }
        while let child = children.popLast() {
            guard let isCounted = table[child]?.isCounted, isCounted != shouldCount(child) else { continue }
            children += setCounted(child, !isCounted)
            changed += [child] + tagKeys(of: child)
        }
        return changed
    }

    /// Returns the keys of the tags that point to a manifest, sorted.
    package func tagKeys(of manifest: HostedKey) -> [HostedKey] {
        tagsByManifest[manifest].sorted().map { .tag(repository: manifest.group.description, $0) }
    }

    private func visibleType(of key: HostedKey) -> String? {
        guard case .manifest(let repository, let digest) = key else { return nil }
        return manifest(digest, in: repository)?.mediaType
    }

    private func shouldCount(_ key: HostedKey) -> Bool {
        guard let presence = record(key)?.winner?.presence else { return false }
        return presence == .live || presence == .released && parentCounts.contains(KeyFingerprint(key))
    }

    /// Adds a record to the derived tables, or removes it from them.
    /// - Returns: the manifests whose number of parents changed.
    private mutating func setCounted(_ key: HostedKey, _ isCounted: Bool) -> [HostedKey] {
        guard let slot = table[key], slot.isCounted != isCounted, let record = table.record(in: slot) else {
            return []
        }
        table.setCounted(key, isCounted)
        var (blobs, children) = ([HostedBlob](), [HostedKey]())
        switch (key, record.winner?.value) {
        case (.tag(let repository, let tag), .tag(let digest)?):
            let target = HostedKey.manifest(repository: repository, digest)
            if isCounted {
                tagsByManifest.insert(tag, for: target)
                tagsByRepository[repository, default: []].insert(tag)
            } else {
                tagsByManifest.remove(tag, for: target)
                tagsByRepository[repository]?.remove(tag)
            }
        case (.manifest(let repository, let digest), .manifest(let manifest)?):
            blobs = [HostedBlob(digest, size: manifest.size)] + manifest.blobs
            children = manifest.children.map { .manifest(repository: repository, $0) }
            if isCounted { for blob in blobs { uploads.remove(blob.digest, from: repository) } }
        case (.protection(let protection), _): protections.set(protection, isInEffect: isCounted)
        case (.module, _):
            // The contents that lost a conflict were acknowledged too, so they are kept.
            blobs = record.versions.filter { $0.presence == .live }.flatMap {
                $0.value.module?.files ?? []
            }
        default: break
        }
        for blob in blobs {
            if isCounted { uses.add(blob, to: key.group) } else { uses.remove(blob.digest, from: key.group) }
        }
        for child in children.map(KeyFingerprint.init) {
            if isCounted { parentCounts.insert(child) } else { parentCounts.remove(child) }
        }
        return children
    }
}
