import Support

/// The blobs that hosted content needs, with the repositories and module versions that need each one. A blob with a
/// single owner takes no memory beyond its entry in one dictionary.
package struct BlobUses: Sendable {
    /// The first 32 bytes of a digest.
    private struct Key: Hashable, BitwiseCopyable {
        private let first: UInt64
        private let second: UInt64
        private let third: UInt64
        private let fourth: UInt64

        init(_ digest: Digest) { self = digest.bytes.withUnsafeBytes { $0.loadUnaligned(as: Key.self) } }

        var sha256: Digest? { try? Digest(.sha256, bytes: withUnsafeBytes(of: self) { Array($0) }) }
    }

    private struct Owner {
        /// An index into `groupList`.
        let group: UInt32
        /// The number of the group's records that need the blob.
        var count: UInt32 = 1
    }

    private struct Use {
        let size: Int64
        var first: Owner
    }

    private var uses = CompactMap<Key, Use>()
    private var furtherOwners: [Key: [Owner]] = [:]
    /// The digests that are longer than their key.
    private var longDigests: [Key: Digest] = [:]
    /// Each group, with the number of distinct blobs that it needs.
    private var groupList: [(group: HostedGroup, blobCount: Int)] = []
    private var groupIndices: [HostedGroup: UInt32] = [:]
    private var bytesByRegistry: [String: Int64] = [:]

    /// The repositories and module versions that have content.
    package var groups: some Sequence<HostedGroup> { groupList.lazy.filter { $0.blobCount > 0 }.map(\.group) }
    package var digests: some Sequence<Digest> {
        uses.keys.lazy.compactMap { [longDigests] in longDigests[$0] ?? $0.sha256 }
    }

    package func isUsed(by group: HostedGroup) -> Bool {
        groupIndices[group].map { groupList[Int($0)].blobCount > 0 } ?? false
    }

    package func size(of digest: Digest) -> Int64? { uses[Key(digest)]?.size }

    /// Returns nil unless the group needs the blob.
    package func size(of digest: Digest, in group: HostedGroup) -> Int64? {
        contains(digest, in: group) ? size(of: digest) : nil
    }

    package func groups(of digest: Digest) -> [HostedGroup] {
        owners(of: Key(digest)).map { groupList[Int($0.group)].group }
    }

    package func contains(_ digest: Digest, in group: HostedGroup) -> Bool {
        groupIndices[group].map { index in owners(of: Key(digest)).contains { $0.group == index } } ?? false
    }

    package func contains(_ digest: Digest, inRegistry registry: some StringProtocol) -> Bool {
        owners(of: Key(digest)).contains {
            groupList[Int($0.group)].group.registry.map { $0 == registry } ?? false
        }
    }

    /// Returns the total size of a registry's blobs and manifests, counting each once.
    package func bytes(ofRegistry registry: String) -> Int64 { bytesByRegistry[registry] ?? 0 }

    private func owners(of key: Key) -> [Owner] {
        uses[key].map { [$0.first] + (furtherOwners[key] ?? []) } ?? []
    }

    private mutating func setOwners(_ owners: [Owner], of digest: Digest, size: Int64) {
        let key = Key(digest)
        uses[key] = owners.first.map { Use(size: size, first: $0) }
        furtherOwners[key] = owners.count > 1 ? Array(owners.dropFirst()) : nil
        if digest.algorithm != .sha256 { longDigests[key] = owners.isEmpty ? nil : digest }
    }

    mutating func add(_ blob: HostedBlob, to group: HostedGroup) {
        let index = groupIndices[group] ?? UInt32(groupList.count)
        if index == groupList.count {
            groupIndices[group] = index
            groupList.append((group, 0))
        }
        var owners = owners(of: Key(blob.digest))
        let size = size(of: blob.digest) ?? blob.size
        if let position = owners.firstIndex(where: { $0.group == index }) {
            owners[position].count += 1
        } else {
            if let registry = group.registry, !contains(blob.digest, inRegistry: registry) {
                bytesByRegistry[String(registry), default: 0] &+= size
            }
            groupList[Int(index)].blobCount += 1
            owners.append(Owner(group: index))
        }
        setOwners(owners, of: blob.digest, size: size)
    }

    mutating func remove(_ digest: Digest, from group: HostedGroup) {
        var owners = owners(of: Key(digest))
        guard let index = groupIndices[group], let size = size(of: digest),
            let position = owners.firstIndex(where: { $0.group == index })
        else { return }
        owners[position].count -= 1
        if owners[position].count == 0 {
            owners.remove(at: position)
            groupList[Int(index)].blobCount -= 1
        }
        setOwners(owners, of: digest, size: size)
        if let registry = group.registry, !contains(digest, inRegistry: registry) {
            bytesByRegistry[String(registry), default: 0] &-= size
        }
    }
}
