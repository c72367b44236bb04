import ChunkStore
import Gossip
import NodeCluster
import OCI
import ProxyFront
import PullThrough
import RegistryCore
import Support

/// Finds the peers on which an image is whole. It stores nothing, and asks no upstream.
struct CompleteHolders {
    let cluster: ClusterRuntime
    let coordinator: FetchCoordinator
    let repository: Repository

    /// The most manifests to examine besides the first.
    private static let entryLimit = 64

    /// - Returns: those peers, and the peers that have the name without all of that image.
    func holders(of reference: ManifestReference) async -> (complete: [NodeID], partial: [NodeID]) {
        let named =
            switch reference {
            case .digest(let digest): await cluster.holders(of: .blob(digest))
            case .tag: await cluster.holders(of: .reference(repository.referenceName(of: reference)))
            }
        guard !named.isEmpty else { return ([], []) }
        var complete: Set<NodeID> = []
        for digest in await digests(of: reference) { complete.formUnion(await holders(of: digest)) }
        return (named.filter(complete.contains), named.filter { !complete.contains($0) })
    }

    /// A tag means what it means on this node, or else on the peers.
    private func digests(of reference: ManifestReference) async -> Set<Digest> {
        if case .digest(let digest) = reference { return [digest] }
        let name = repository.referenceName(of: reference)
        if let own = try? await coordinator.store.look({ try $0.reference(name) }) { return [own.digest] }
        return Set(await coordinator.peers?.statements(of: name).map(\.reference.digest) ?? [])
    }

    private func holders(of root: Digest) async -> Set<NodeID> {
        var loaded = 0
        let lists = await ImageParts.load(root) { digest in
            guard loaded <= Self.entryLimit, await !cluster.holders(of: .blob(digest)).isEmpty else {
                return nil
            }
            loaded += 1
            return await manifest(digest).flatMap(ManifestOutline.init)
        }
        var holders: [Digest: [NodeID]] = [:]
        for part in lists.flatMap(\.parts) where part.role != .unread && holders[part.digest] == nil {
            holders[part.digest] = await cluster.holders(of: .blob(part.digest))
        }
        return Set(
            holders[root, default: []].filter { peer in
                lists.isWhole { holders[$0.digest]?.contains(peer) == true }
            })
    }

    private func manifest(_ digest: Digest) async -> Manifest? {
        if let own = try? await coordinator.store.parsedManifest(digest) { return own }
        guard
            let file = await coordinator.peers?.whole(
                repository.ask(for: digest), limit: Int(Manifest.limit)),
            Digest(ofManifest: file.bytes, expecting: digest) == digest
        else { return nil }
        return try? Manifest(parsing: file.bytes)
    }
}
