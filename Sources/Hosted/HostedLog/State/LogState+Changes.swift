import Support

/// The changes that clients' operations make. Each list is applied atomically.
extension LogState {
    /// Returns the records in which each change replaces all that this node has seen of its key.
    package func records(for changes: [HostedChange], by author: Author) -> [HostedRecord] {
        changes.map { change in
            let known = record(change.key) ?? HostedRecord(change.key)
            var change = change
            // If the deletion is undone, the name must not displace newer ones under `keep_last`.
            if change.presence != .live, change.value != .empty { change.pushTime = known.pushTime }
            return known.applying(change, by: author)
        }
    }

    package func pushing(
        _ manifest: ManifestRecord, as digest: Digest, to repository: String, tags: [String],
        isImmutable: (String) -> Bool
    ) -> [HostedChange] {
        let key = HostedKey.manifest(repository: repository, digest)
        var changes = releasingHiddenTags(of: key, except: Set(tags.map { .tag(repository: repository, $0) }))
        // The platforms of a deleted index must not come back with it, because their layers may be gone.
        for child in manifest.children {
            let childKey = HostedKey.manifest(repository: repository, child)
            if record(childKey)?.winner?.presence == .released, !exists(childKey) {
                changes.append(tombstone(of: childKey))
            }
        }
        for blob in manifest.blobs where isDeleted(blob: blob.digest, in: repository) {
            changes.append(HostedChange(.blob(repository: repository, blob.digest), .live, .empty))
        }
        changes.append(HostedChange(key, .live, .manifest(manifest)))
        return changes
            + Set(tags).sorted().map {
                HostedChange(
                    .tag(repository: repository, $0), .live, .tag(digest), isWriteOnce: isImmutable($0))
            }
    }

    /// Deletes the tags that the deletion of their manifest had not seen and only hides, so that they do not come back
    /// with the manifest.
    package func releasingHiddenTags(of key: HostedKey, except kept: Set<HostedKey>) -> [HostedChange] {
        guard case .manifest(_, let digest) = key, record(key) != nil, !exists(key) else { return [] }
        return tagKeys(of: key).filter { !kept.contains($0) }.map {
            HostedChange($0, .released, .tag(digest))
        }
    }

    /// Deletes a name. A manifest takes along its tags, and an index the platforms that have no tag of their own and
    /// that no other index lists.
    package func deleting(_ key: HostedKey) -> [HostedChange] {
        guard case .manifest(let repository, let digest) = key else { return [tombstone(of: key)] }
        var changes =
            tagKeys(of: key).map { HostedChange($0, .released, .tag(digest)) } + [tombstone(of: key)]
        var (pending, visited) = (manifest(digest, in: repository)?.children ?? [], Set([digest]))
        while let child = pending.popLast() {
            guard visited.insert(child).inserted, let manifest = manifest(child, in: repository),
                manifest.subject == nil, tags(of: child, in: repository).isEmpty
            else { continue }
            changes.append(
                HostedChange(.manifest(repository: repository, child), .released, .manifest(manifest)))
            pending += manifest.children
        }
        return changes
    }

    /// Returns the change that deletes only this key. It keeps the value, from which the deletion can be undone.
    package func tombstone(of key: HostedKey) -> HostedChange {
        HostedChange(key, .deleted, record(key)?.winner?.value ?? .empty)
    }
}
