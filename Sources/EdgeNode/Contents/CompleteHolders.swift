import ChunkStore
import Gossip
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

    /// The most manifests of an index to examine.
    private static let entryLimit = 64

    func holders(of reference: ManifestReference) async -> [NodeID] {
        let named = await cluster.holders(of: .reference(repository.referenceName(of: reference)))
        guard !named.isEmpty else { return [] }
        var complete: Set<NodeID> = []
        for digest in await digests(of: reference) { complete.formUnion(await holders(of: digest, depth: 2)) }
        return named.filter(complete.contains)
    }

    /// A tag means what it means on this node, or else on the peers.
    private func digests(of reference: ManifestReference) async -> Set<Digest> {
        if case .digest(let digest) = reference { return [digest] }
        let name = repository.referenceName(of: reference)
        if let own = try? await coordinator.store.look({ try $0.reference(name) }) { return [own.digest] }
        return Set(await coordinator.peers?.statements(of: name).map(\.reference.digest) ?? [])
    }

    private func holders(of digest: Digest, depth: Int) async -> Set<NodeID> {
        var nodes = Set(await cluster.holders(of: .blob(digest)))
        guard !nodes.isEmpty, let manifest = await manifest(digest) else { return [] }
        if manifest.isIndex {
            var some: Set<NodeID> = []
            for entry in manifest.manifests.prefix(Self.entryLimit)
            where entry.attestedDigest == nil && depth > 0 {
                some.formUnion(await holders(of: entry.digest, depth: depth - 1))
            }
            return nodes.intersection(some)
        }
        for part in manifest.children where part.urls.isEmpty && !nodes.isEmpty {
            nodes.formIntersection(await cluster.holders(of: .blob(part.digest)))
        }
        return nodes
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
