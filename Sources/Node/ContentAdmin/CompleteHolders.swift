import ChunkStore
import Gossip
import NodeCluster
import OCI
import ProxyFront
import PullThrough
import RegistryCore
import Support

/// Finds the peers that have all of an image for at least one platform. It stores nothing, and asks no upstream.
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
        var (graph, complete) = (ImageGraph([root], isLimited: true), Set<NodeID>())
        // The peers that have a manifest and the indexes above it.
        var holders: [Digest?: Set<NodeID>] = [:]
        while let node = graph.next(), holders.count <= Self.entryLimit {
            if node.isAttachment { continue }
            var peers = Set(await cluster.holders(of: .blob(node.digest)))
            if let above = holders[node.parent] { peers.formIntersection(above) }
            holders[node.digest] = peers
            guard !peers.isEmpty, let manifest = await manifest(node.digest) else { continue }
            for blob in graph.add(manifest, for: node) where !blob.isForeign && !peers.isEmpty {
                peers.formIntersection(await cluster.holders(of: .blob(blob.digest)))
            }
            if !manifest.isIndex { complete.formUnion(peers) }
        }
        return complete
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
