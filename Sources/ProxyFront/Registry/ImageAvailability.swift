import ChunkStore
import OCI
import PullThrough
import RegistryCore
import Support

/// Determines whether an image can be pulled from this node and its peers, without the upstream.
struct ImageAvailability {
    /// The platforms that an index lists, and those whose parts are all in reach. Nil stands for an image that
    /// names no platform.
    private struct Platforms {
        var listed: Set<Platform?> = []
        var pullable: Set<Platform?> = []
    }

    /// Bounds the manifests that one check requests from peers.
    private static let requestLimit = 32

    let coordinator: FetchCoordinator
    let repository: Repository

    /// Returns whether the image can be pulled for at least one platform.
    func isPullable(_ digest: Digest) async -> Bool {
        await !platforms(of: digest, holder: nil, stopsAtFirst: true).pullable.isEmpty
    }

    /// Returns whether the image can be pulled by every machine that it is made for and that can pull `other`.
    /// - Parameter peer: a peer that may have parts which gossip has not announced yet.
    func isPullable(_ digest: Digest, statedBy peer: PeerName, wherever other: Digest?) async -> Bool {
        let new = await platforms(of: digest, holder: peer, stopsAtFirst: other == nil)
        guard let other else { return !new.pullable.isEmpty }
        let needed = await platforms(of: other, holder: nil, stopsAtFirst: false).pullable
        return needed.isEmpty
            || !new.pullable.isEmpty && new.pullable.isSuperset(of: needed.intersection(new.listed))
    }

    private func platforms(of digest: Digest, holder: PeerName?, stopsAtFirst: Bool) async -> Platforms {
        var (graph, result, requests) = (ImageGraph([digest], isLimited: true), Platforms(), 0)
        while let node = graph.next() {
            if node.isAttachment { continue }
            if node.parent != nil { result.listed.insert(node.entry?.platform) }
            var manifest = try? await coordinator.store.parsedManifest(node.digest)
            if manifest == nil, requests < Self.requestLimit {
                let isAnnounced = await cachedByPeers([node.digest]).count == 1
                if isAnnounced || holder != nil {
                    requests += 1
                    manifest = await manifestFromPeers(node.digest, holder: holder, isAnnounced: isAnnounced)
                }
            }
            guard let manifest else { continue }
            let blobs = graph.add(manifest, for: node).filter { !$0.isForeign }.map(\.digest)
            guard !manifest.isIndex, await areInReach(blobs, holder: holder) else { continue }
            result.pullable.insert(node.entry?.platform)
            if stopsAtFirst { break }
        }
        return result
    }

    private func manifestFromPeers(_ digest: Digest, holder: PeerName?, isAnnounced: Bool) async -> Manifest?
    {
        let (ask, limit) = (repository.ask(for: digest), Int(Manifest.limit))
        var file: PeerFile?
        if let holder { file = await coordinator.peers?.whole(ask, limit: limit, at: holder) }
        if file == nil, isAnnounced { file = await coordinator.peers?.whole(ask, limit: limit, waits: false) }
        guard let file, Digest(digest.algorithm, of: file.bytes) == digest else { return nil }
        return try? Manifest(parsing: file.bytes)
    }

    private func areInReach(_ blobs: [Digest], holder: PeerName?) async -> Bool {
        var missing: [Digest] = []
        for blob in blobs where (try? await coordinator.store.access(of: blob)) == nil {
            missing.append(blob)
        }
        let announced = await cachedByPeers(missing)
        for blob in missing where !announced.contains(blob) {
            guard let holder, await coordinator.peers?.body(repository.ask(for: blob), at: holder) != nil
            else {
                return false
            }
        }
        return true
    }

    private func cachedByPeers(_ digests: [Digest]) async -> Set<Digest> {
        let names = await coordinator.peers?.cached(
            digests.map(repository.referenceName(of:)), isVerifiable: true)
        return Set(digests.filter { names?.contains(repository.referenceName(of: $0)) == true })
    }
}
