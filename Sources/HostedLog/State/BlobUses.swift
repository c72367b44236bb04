import Support

/// The blobs that hosted content needs, with the repositories and module versions that need each one.
package struct BlobUses: Sendable {
    private struct Owner {
        let group: HostedGroup
        var count: Int
    }

    private struct Use {
        let size: Int64
        var owners: [Owner] = []
    }

    private var uses: [Digest: Use] = [:]
    private var bytesByRegistry: [String: Int64] = [:]
    /// For each group, the number of distinct blobs that it needs.
    private var blobCounts: [HostedGroup: Int] = [:]

    /// The repositories and module versions that have content.
    package var groups: some Sequence<HostedGroup> { blobCounts.keys }
    package var digests: some Sequence<Digest> { uses.keys }

    package func isUsed(by group: HostedGroup) -> Bool { blobCounts[group] != nil }

    package func size(of digest: Digest) -> Int64? { uses[digest]?.size }

    package func groups(of digest: Digest) -> [HostedGroup] { uses[digest]?.owners.map(\.group) ?? [] }

    package func contains(_ digest: Digest, in group: HostedGroup) -> Bool {
        uses[digest]?.owners.contains { $0.group == group } ?? false
    }

    package func contains(_ digest: Digest, inRegistry registry: some StringProtocol) -> Bool {
        uses[digest]?.owners.contains { $0.group.registry.map { $0 == registry } ?? false } ?? false
    }

    /// Returns the total size of a registry's blobs and manifests, counting each once.
    package func bytes(ofRegistry registry: String) -> Int64 { bytesByRegistry[registry] ?? 0 }

    mutating func add(_ blob: HostedBlob, to group: HostedGroup) {
        if let position = uses[blob.digest]?.owners.firstIndex(where: { $0.group == group }) {
            uses[blob.digest]?.owners[position].count += 1
            return
        }
        if let registry = group.registry, !contains(blob.digest, inRegistry: registry) {
            bytesByRegistry[String(registry), default: 0] &+= size(of: blob.digest) ?? blob.size
        }
        blobCounts[group, default: 0] += 1
        uses[blob.digest, default: Use(size: blob.size)].owners.append(Owner(group: group, count: 1))
    }

    mutating func remove(_ digest: Digest, from group: HostedGroup) {
        guard var use = uses.removeValue(forKey: digest) else { return }
        if let position = use.owners.firstIndex(where: { $0.group == group }) {
            use.owners[position].count -= 1
            if use.owners[position].count == 0 {
                use.owners.remove(at: position)
                blobCounts[group] = blobCounts[group].flatMap { $0 > 1 ? $0 - 1 : nil }
            }
        }
        if !use.owners.isEmpty { uses[digest] = use }
        if let registry = group.registry, !contains(digest, inRegistry: registry) {
            bytesByRegistry[String(registry), default: 0] &-= use.size
        }
    }
}
