import Support

/// The changes that clients' operations make. Each list is applied atomically.
extension HostedState {
    /// Returns the records in which each change replaces all that this node has seen of its key.
    package func records(for changes: [HostedChange], by author: Author) -> [HostedRecord] {
        changes.map { (record($0.key) ?? HostedRecord($0.key)).applying($0, by: author) }
    }

    package func pushing(
        _ manifest: ManifestRecord, as digest: Digest, to repository: String, tags: [String],
        isImmutable: (String) -> Bool
    ) -> [HostedChange] {
        let key = HostedKey.manifest(repository: repository, digest)
        var changes: [HostedChange] = []
        // Tags that the manifest's deletion hides must not come back with it.
        if record(key) != nil, !exists(key) {
            changes += self.tags(of: digest, in: repository).subtracting(tags).sorted().map {
                HostedChange(.tag(repository: repository, $0), .released, .tag(digest))
            }
        }
        // Neither must the platforms of a deleted index, whose layers may be gone.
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

    /// Returns the change that deletes only this key.
    package func tombstone(of key: HostedKey) -> HostedChange {
        var value = record(key)?.winner?.value ?? .empty
        if var manifest = value.manifest {
            (manifest.blobs, manifest.children) = ([], [])
            value = .manifest(manifest)
        }
        return HostedChange(key, .deleted, value)
    }

    /// Returns an immutable tag that needs a manifest or blob, if there is one. The cost grows with the number of
    /// tags only if the digest is a blob or is listed by an index.
    package func immutableTag(
        reaching digest: Digest, in repository: String, isImmutable: (String) -> Bool
    ) -> String? {
        if manifest(digest, in: repository) != nil {
            if let tag = tags(of: digest, in: repository).filter(isImmutable).min() { return tag }
            if !isListedByIndex(digest, in: repository) { return nil }
        } else if !uses.contains(digest, in: .repository(repository)) {
            return nil
        }
        return tags(in: repository).filter { tag in
            isImmutable(tag) && blobs(of: .tag(repository: repository, tag)).contains { $0.digest == digest }
        }.min()
    }
}
