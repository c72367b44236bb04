import Support

/// Deletions that were made without knowledge of a protection: across a partition, or by an earlier release.
extension LogState {
    /// A write that replaces a deletion with the value that it would remove.
    package struct Reinstatement: Sendable {
        /// The merge of the known record and the deletion.
        package let deleted: HostedRecord
        /// The write that was in effect.
        package let previous: HostedVersion
        package let pushTime: Int64
    }

    /// Returns the protected names that merging `records` would delete, with their signatures, and the immutable tags
    /// that it would move.
    /// - Parameter makeGuard: gets the protections that the same records remove or replace.
    package func reinstatements(
        against records: [HostedRecord], makeGuard: (HostedGroup, Set<HostedProtection>) -> DeletionGuard
    ) -> [Reinstatement] {
        var (merged, keys) = ([HostedKey: HostedRecord](), [HostedKey]())
        for given in records {
            if merged[given.key] == nil { keys.append(given.key) }
            merged[given.key] = (merged[given.key] ?? record(given.key))?.merged(with: given) ?? given
        }
        var lapsed = Set<HostedProtection>()
        var (deletions, moves) = ([Reinstatement](), [(tag: HostedKey, Reinstatement)]())
        for key in keys {
            let known = record(key)
            guard let next = merged[key], next != known, let winner = next.winner else { continue }
            let previous = known?.winner ?? winner
            let undo = Reinstatement(deleted: next, previous: previous, pushTime: (known ?? next).pushTime)
            if case .protection(let protection) = key {
                // A pin that was removed and made again does not object to the deletions in between.
                let survives = next.versions.contains {
                    $0.presence == .live && known?.versions.contains($0) == true
                }
                if !survives { lapsed.insert(protection) }
            } else if winner.presence != .live {
                if exists(key) { deletions.append(undo) }
            } else if winner.witnesses == 0 {
                if previous.witnesses > 0, previous.value != winner.value, exists(key) {
                    moves.append((key, undo))
                }
            } else if let digest = winner.value.target {
                // The tag arrives after the deletion of its manifest.
                let target = HostedKey.manifest(repository: key.group.description, digest)
                guard !exists(key), let manifest = merged[target] ?? record(target),
                    let tombstone = manifest.winner,
                    tombstone.presence == .deleted, tombstone.value.manifest?.listsParts == true
                else { continue }
                moves.append(
                    (key, Reinstatement(deleted: manifest, previous: tombstone, pushTime: manifest.pushTime)))
            }
        }
        var (guards, kept) = ([HostedGroup: DeletionGuard](), Set<HostedKey>())
        for record in deletions.map(\.deleted) {
            let group = record.key.group
            let reason = guards[group, default: makeGuard(group, lapsed)].reason(
                against: record.winner?.presence ?? .deleted, of: record.key)
            if reason != nil { kept.insert(record.key) }
        }
        var immutable = moves.filter { makeGuard($0.tag.group, lapsed).matchesImmutableTags($0.tag) }.map(\.1)
        // A manifest that this node has already deleted returns with its signatures, but without its other tags.
        for name in immutable.map(\.deleted.key) where !exists(name) {
            let undo = DeletedNames(in: self) { $0 == name.group }.undo(of: name, in: self)
            for record in (undo?.records ?? []).map({ merged[$0.key] ?? $0 }) where record.value == nil {
                guard let tombstone = record.winner,
                    tombstone.value.target == nil || record.key.signedDigest != nil
                else { continue }
                immutable.append(
                    Reinstatement(deleted: record, previous: tombstone, pushTime: record.pushTime))
            }
        }
        kept.formUnion(immutable.map(\.deleted.key))
        guard !kept.isEmpty else { return [] }
        let links = NameLinks(deletions.map { ($0.deleted.key, $0.previous.value) })
        kept.formUnion(links.reached(from: Array(kept)))
        return (deletions + immutable).filter { kept.remove($0.deleted.key) != nil }
    }
}

extension ManifestRecord {
    /// False in a tombstone of release 0.3.0.
    var listsParts: Bool { !blobs.isEmpty || !children.isEmpty }
}
