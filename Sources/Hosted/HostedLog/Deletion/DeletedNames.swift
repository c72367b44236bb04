import Support

/// The deleted names of a repository or module, and the writes that undo their deletion.
package struct DeletedNames: Sendable {
    /// The undoing of one image or module version.
    package struct Undo: Sendable {
        package let name: HostedKey
        /// The names that others need come first.
        package var changes: [HostedChange] = []
        /// The records that the changes replace.
        package var records: [HostedRecord] = []
        /// The bytes that must still exist.
        package var blobs: [HostedBlob] = []
        /// False if a tombstone does not say what it deleted, as those of release 0.3.0 do not.
        package var isComplete = true
    }

    private let records: [HostedKey: HostedRecord]
    private let links: NameLinks
    private let tags: [HostedKey: [HostedKey]]

    /// It reads every record.
    package init(in state: LogState, where isIncluded: (HostedGroup) -> Bool) {
        var (records, tags) = ([HostedKey: HostedRecord](), [HostedKey: [HostedKey]]())
        for record in state.records where isIncluded(record.key.group) && !state.exists(record.key) {
            if case .protection = record.key { continue }
            if case .blob = record.key, record.value != nil { continue }
            records[record.key] = record
            guard let target = record.winner?.value.target else { continue }
            tags[.manifest(repository: record.key.group.description, target), default: []].append(record.key)
        }
        (self.records, self.tags) = (records, tags)
        links = NameLinks(records.map { ($0, $1.winner?.value ?? .empty) })
    }

    /// Returns the names that were deleted after a time and that no other such name leads to, in order of their pushes.
    package func roots(deletedAfter time: Int64) -> [HostedKey] {
        let recent = records.values.filter { record in
            // A hidden tag went when its manifest was deleted.
            let manifest = record.value?.target.flatMap {
                records[.manifest(repository: record.key.group.description, $0)]
            }
            return max(record.legacyTime, manifest?.legacyTime ?? 0) > time
        }
        let parts = Set(recent.flatMap { links.reached(from: [$0.key]).dropFirst() })
        return recent.filter { !parts.contains($0.key) && !$0.key.isBlob }
            .sorted { ($0.pushTime, $0.key.description) < ($1.pushTime, $1.key.description) }
            .map(\.key)
    }

    /// Returns the writes that restore a name with its platforms and layers, and with the tags and signatures that
    /// were deleted with it or later. Nil if the name is not deleted.
    package func undo(of name: HostedKey, in state: LogState) -> Undo? {
        guard records[name] != nil, !state.exists(name) else { return nil }
        // A signature that was deleted before its image was withdrawn on purpose.
        func isNotEarlier(_ key: HostedKey, than other: HostedKey) -> Bool {
            records[key]?.winner?.time ?? 0 >= records[other]?.winner?.time ?? .max
        }
        // A tag that still has its value was hidden by the manifest's deletion.
        let ownTags = (tags[name] ?? []).filter { records[$0]?.value != nil || isNotEarlier($0, than: name) }
        let keys = links.reached(from: [name] + ownTags) { from, to in
            let subject = to.signedDigest ?? records[to]?.winner?.value.manifest?.subject
            return subject.map { HostedKey.manifest(repository: to.group.description, $0) } != from
                || isNotEarlier(to, than: from)
        }
        var (undo, seen) = (Undo(name: name), Set<HostedKey>())
        func restore(_ key: HostedKey) {
            guard seen.insert(key).inserted, !state.exists(key), var record = records[key],
                let value = record.winner?.value
            else { return }
            let repository = key.group.description
            switch value {
            case .empty: if !key.isBlob { undo.isComplete = false }
            case .tag(let digest):
                // The undoing of another tag of this manifest may have deleted a hidden one since.
                if let current = state.record(key), current.winner?.value == value { record = current }
                let target = HostedKey.manifest(repository: repository, digest)
                if records[target] == nil, !state.exists(target) { undo.isComplete = false }
                restore(target)
            case .manifest(let manifest):
                if !manifest.listsParts { undo.isComplete = false }
                for blob in manifest.blobs { restore(.blob(repository: repository, blob.digest)) }
            case .module: break
            }
            var change = HostedChange(key, .live, value, isWriteOnce: value.module != nil)
            change.pushTime = record.pushTime
            undo.changes.append(change)
            undo.records.append(record)
            undo.blobs += record.ownBlobs
        }
        keys.reversed().forEach(restore)
        return undo
    }
}

extension HostedKey {
    fileprivate var isBlob: Bool { if case .blob = self { true } else { false } }
}

extension HostedRecord {
    /// The bytes that the name stands for, or stood for until its deletion, without those of listed manifests.
    var ownBlobs: [HostedBlob] {
        guard case .manifest(_, let digest) = key, let manifest = winner?.value.manifest else {
            return winner?.value.module?.files ?? []
        }
        return [HostedBlob(digest, size: manifest.size)] + manifest.blobs
    }
}
