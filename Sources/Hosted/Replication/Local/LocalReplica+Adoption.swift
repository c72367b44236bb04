import ChunkStore
import GoModule
import HostedLog
import Logging
import OCI
import RegistryCore
import Support

/// Turns content that is known only by references and wall-clock times into records. That is the content of a store
/// that an earlier release wrote, of a store whose log was lost, and of peers that run an earlier release.
extension LocalReplica {
    /// Adopts the pushed and imported references of the configured tables that are newer than the log. The time of a
    /// cached reference is that of its download, so it would override later pushes and deletions.
    /// - Parameter includingUploads: whether blobs that no manifest lists may belong to pushes in progress.
    func adoptReferences(includingUploads: Bool) async throws {
        for registry in tables.registries {
            let prefix = "\(Repository.prefix)\(registry.host)/"
            var cachedTags = 0
            for start in ["", ReplicationEntry.deletedPrefix] {
                try await forEachPage(ofReferences: start + prefix) { page in
                    var entries: [String: [ReplicationEntry]] = [:]
                    for reference in page {
                        let rest = reference.name.text.utf8.dropFirst(
                            start.utf8.count + Repository.prefix.utf8.count)
                        let path = rest.dropFirst(registry.host.text.utf8.count)
                        guard
                            let end = path.firstIndex(where: {
                                $0 == UInt8(ascii: ":") || $0 == UInt8(ascii: "@")
                            })
                        else { continue }
                        let name = String(decoding: rest[end...], as: UTF8.self)
                        let isImported = try await wasImported(reference)
                        guard !start.isEmpty || isImported || reference.isPushed(to: registry.host) else {
                            if name.hasPrefix(":") { cachedTags += 1 }
                            continue
                        }
                        entries[String(decoding: rest[..<end], as: UTF8.self), default: []].append(
                            start.isEmpty
                                ? ReplicationEntry(reference, name: name)
                                : .deleted(name, at: reference.learned.milliseconds))
                    }
                    for (repository, entries) in entries.sorted(by: { $0.key < $1.key }) {
                        try await adopt(entries, in: repository, from: nil)
                    }
                }
            }
            if cachedTags > 0 {
                logger.warning(
                    "ignoring the tags of \(registry.host) that were cached before this node hosted it (\(cachedTags)). If no replica has them, run `edgenode export` without the table, and `edgenode import` with it"
                )
            }
            if includingUploads { try await adoptUploads(under: prefix) }
        }
        try await adoptModuleReferences()
    }

    /// The tag of a rollout has the origin of an import too, but the link to its manifest does not.
    private func wasImported(_ reference: Reference) async throws -> Bool {
        guard reference.origin == .imported, let repository = RepositoryKey(reference.name.text)?.value else {
            return false
        }
        return try await store.peekReference(repository.referenceName(of: reference.digest))?.origin
            == .imported
    }

    func forEachPage(ofReferences prefix: String, _ body: ([Reference]) async throws -> Void) async throws {
        var last = ""
        while case let page = try await store.references(prefix: prefix, after: last, limit: 2000),
            let end = page.last
        {
            try await body(page)
            last = end.name.text
        }
    }

    private func adoptUploads(under prefix: String) async throws {
        try await forEachPage(ofReferences: prefix) { page in
            let uploads = page.compactMap { link -> LogEntry? in
                guard !link.isOfManifest, let repository = RepositoryKey(link.name.text)?.value,
                    link.isPushed(to: repository.registry),
                    read({ !$0.uses.contains(link.digest, in: HostedGroup(repository)) })
                else { return nil }
                return .upload(
                    repository: "\(repository)", HostedBlob(link.digest, size: link.size),
                    time: link.learned.milliseconds)
            }
            try await record(uploads: uploads, isDurable: false)
        }
    }

    // MARK: images

    /// Returns the manifests that `adopt` needs in the store.
    func manifestsToAdopt(_ entries: [ReplicationEntry], in repository: String) -> [Digest] {
        let changes = read { state in entries.flatMap { state.adopting($0, in: repository, isFirstKept: nil) }
        }
        return Set(changes.filter(\.needsManifest).map(\.entry.digest)).sorted()
    }

    /// Adopts the entries that are newer than the state.
    /// - Parameter list: the peer's list that they are from, or nil if they are this node's references.
    /// - Returns: false if a manifest is not stored.
    @discardableResult
    func adopt(_ entries: [ReplicationEntry], in repository: String, from list: ReplicationList?) async throws
        -> Bool
    {
        let group = HostedGroup.repository(repository)
        guard let registry = tables.registry(of: group) else { return true }
        let isFirstKept: ((String) -> Bool)? = list.map { _ in { registry.isImmutable(tag: $0) } }
        let adoptions = read { state in
            entries.flatMap { state.adopting($0, in: repository, isFirstKept: isFirstKept) }
        }
        var (records, isComplete) = ([HostedKey: HostedRecord](), true)
        for var adoption in adoptions.sorted(by: { $0.entry.time < $1.entry.time })
        where adoption.change.key.isValid {
            let key = adoption.change.key
            if adoption.needsManifest {
                let known = records[key]?.value?.manifest
                guard let manifest = try await manifestRecord(adoption.entry, group, list, known: known)
                else {
                    isComplete = false
                    continue
                }
                adoption.change.value = .manifest(manifest)
            }
            if case .tag(_, let tag) = key { adoption.change.isWriteOnce = registry.isImmutable(tag: tag) }
            let known = read { $0.record(key) } ?? HostedRecord(key)
            records[key] = known.applying(
                adoption.change, by: Author(writer: WriteID.legacyWriter, time: adoption.entry.time))
        }
        await merge(Array(records.values), projects: list != nil)
        return isComplete
    }

    private func manifestRecord(
        _ entry: ReplicationEntry, _ group: HostedGroup, _ list: ReplicationList?, known: ManifestRecord?
    ) async throws -> ManifestRecord? {
        if var known {
            known.mediaType = entry.type
            return known
        }
        guard let repository = group.repository else { return nil }
        let manifest: Manifest?
        do { manifest = try await store.parsedManifest(entry.digest) } catch is ManifestError {
            return ManifestRecord(size: entry.size, mediaType: entry.type)
        }
        guard let manifest else { return nil }
        var uploaded = try await linkedBlobs(manifest.possibleBlobs, in: repository)
        for digest in manifest.possibleBlobs where uploaded[digest] == nil {
            uploaded[digest] = list?.blobs[digest]?.size
        }
        return ManifestRecord(manifest, size: entry.size, mediaType: entry.type, uploaded: uploaded)
    }

    /// Returns the sizes of those digests that the repository has a link to on this node.
    func linkedBlobs(_ digests: [Digest], in repository: Repository) async throws -> [Digest: Int64] {
        try await store.look { view in
            var sizes: [Digest: Int64] = [:]
            for digest in digests {
                sizes[digest] = try view.reference(repository.referenceName(of: digest))?.size
            }
            return sizes
        }
    }

    // MARK: modules

    /// Adopts the module versions of the configured tables that the store has and the log lacks.
    private func adoptModuleReferences() async throws {
        let tables = tables
        var files: [ModuleIdentity: [ModuleFile.Kind: Reference]] = [:]
        let prefixes = tables.modules.flatMap(\.modules.patterns).map { pattern in
            pattern.text.prefix { !"*?[\\".contains($0) }.split(separator: "/").joined(separator: "/")
        }
        for prefix in Set(prefixes) {
            try await forEachPage(ofReferences: "go/\(prefix)") { page in
                for reference in page where reference.verified != .unverified {
                    guard let file = ModuleFile(reference.name),
                        tables.modules(of: HostedGroup(file.module)) != nil
                    else { continue }
                    files[file.module, default: [:]][file.kind] = reference
                }
            }
        }
        for (module, files) in files.sorted(by: { $0.key < $1.key }) {
            // A version that was downloaded from a peer, a parent or an upstream is a cached copy.
            guard let zip = files[.zip], zip.origin == .imported, let record = ModuleRecord(files) else {
                continue
            }
            await adopt(record, of: module, time: zip.learned.milliseconds, projects: false)
        }
        guard !tables.modules.isEmpty else { return }
        try await forEachPage(ofReferences: PublishedVersion.deletedPrefix) { page in
            for note in page {
                guard
                    let module = ModuleIdentity(
                        note.name.text.dropFirst(PublishedVersion.deletedPrefix.count))
                else { continue }
                await adopt(nil, of: module, time: note.learned.milliseconds, projects: false)
            }
        }
    }

    /// Returns whether the state lacks a publication, or a removal if `sum` is nil.
    func isNew(_ module: ModuleIdentity, sum: String?, time: Int64) -> Bool {
        guard let known = read({ $0.record(.module("\(module)")) }) else { return true }
        guard let sum, known.value != nil else { return time > known.legacyTime }
        return time > known.legacyTime || !known.versions.contains { $0.value.module?.sum == sum }
    }

    /// Adopts a publication, or a removal if `files` is nil.
    func adopt(_ files: ModuleRecord?, of module: ModuleIdentity, time: Int64, projects: Bool) async {
        guard isNew(module, sum: files?.sum, time: time) else { return }
        let key = HostedKey.module("\(module)")
        let record =
            if let files {
                // Publications with different contents stay concurrent, so that neither is discarded.
                HostedRecord(key).applying(
                    HostedChange(key, .live, .module(files), isWriteOnce: true),
                    by: Author(writer: Digest(of: files.sum.utf8).shortID, time: time))
            } else {
                read {
                    $0.records(
                        for: [$0.tombstone(of: key)], by: Author(writer: WriteID.legacyWriter, time: time))
                }[0]
            }
        await merge([record], projects: projects)
    }
}

/// The change that an entry of an earlier release stands for.
private struct Adoption: Sendable {
    let entry: ReplicationEntry
    var change: HostedChange

    /// Whether the change still lacks its value, which comes from the manifest's bytes.
    var needsManifest: Bool {
        if case .manifest = change.key { change.presence == .live } else { false }
    }
}

extension LogState {
    /// - Parameter isFirstKept: whether the entry's node keeps the first push of a tag rather than the last.
    fileprivate func adopting(
        _ entry: ReplicationEntry, in repository: String, isFirstKept: ((String) -> Bool)?
    ) -> [Adoption] {
        func isNewer(_ key: HostedKey) -> Bool { entry.time > record(key)?.legacyTime ?? -1 }
        var changes: [HostedChange] = []
        let manifestKey = HostedKey.manifest(repository: repository, entry.digest)
        switch entry.kind {
        case .subject, .displaced: break
        case .tag:
            let tag = String(entry.name.dropFirst())
            let key = HostedKey.tag(repository: repository, tag)
            guard !entry.isDeleted else {
                if isNewer(key) { changes = [tombstone(of: key)] }
                break
            }
            var isAdopted = isNewer(key)
            if isFirstKept?(tag) == true, let own = record(key), let target = own.value?.target {
                isAdopted = target != entry.digest && entry.time < own.legacyTime
            }
            guard isAdopted else { break }
            // Earlier releases serve a tag even if its manifest has no link.
            if !exists(manifestKey), isNewer(manifestKey) {
                changes = [HostedChange(manifestKey, .live, .empty)]
            }
            changes.append(HostedChange(key, .live, .tag(entry.digest)))
        case .link where entry.isDeleted:
            guard let digest = try? Digest(parsing: entry.name.dropFirst()) else { break }
            let asManifest = HostedKey.manifest(repository: repository, digest)
            // The tombstone of a link does not say whether it was a manifest or a blob.
            let keys =
                record(asManifest) == nil
                ? [asManifest, .blob(repository: repository, digest)] : [asManifest]
            changes = keys.filter(isNewer).map(tombstone)
        case .link where entry.isOfBlob:
            let key = HostedKey.blob(repository: repository, entry.digest)
            if isDeleted(blob: entry.digest, in: repository), isNewer(key) {
                changes = [HostedChange(key, .live, .empty)]
            }
        case .link:
            if isNewer(manifestKey) { changes = [HostedChange(manifestKey, .live, .empty)] }
        }
        return changes.map { Adoption(entry: entry, change: $0) }
    }
}

extension ModuleRecord {
    /// Returns nil unless all three files are there, with their checksums.
    package init?(_ files: [ModuleFile.Kind: Reference]) {
        guard let info = files[.info], let mod = files[.mod], let zip = files[.zip], let modSum = mod.h1,
            let sum = zip.h1
        else { return nil }
        func blob(_ reference: Reference) -> HostedBlob { HostedBlob(reference.digest, size: reference.size) }
        self.init(info: blob(info), mod: blob(mod), zip: blob(zip), modSum: modSum, sum: sum)
    }
}
