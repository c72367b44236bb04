import ChunkStore
import HTTPFront
import OCI
import PullThrough
import RegistryCore
import Support

/// Determines whether an image can be pulled from this node and its peers, without the upstream.
struct ImageAvailability {
    /// Bounds the manifests that one check requests from peers.
    private static let requestLimit = 32

    let coordinator: FetchCoordinator
    let repository: Repository
    /// False if the client is known to skip attestations.
    var needsAttestations = true

    /// Returns whether some client can pull the image for at least one platform, even if it lacks its attestation.
    func isPullable(_ digest: Digest) async -> Bool {
        await !platforms(of: digest, stopsAtFirst: true).isEmpty
    }

    /// Returns whether the image can be pulled by every machine that it is made for and that can pull `other`.
    /// - Parameter peer: a peer that may have parts which gossip has not announced yet.
    func isPullable(_ digest: Digest, statedBy peer: PeerName, wherever other: Digest?) async -> Bool {
        let new = await platforms(of: digest, holder: peer, stopsAtFirst: other == nil)
        guard let other else { return !new.isEmpty }
        return new.replaces(await platforms(of: other), needingAttestations: needsAttestations)
    }

    /// Returns whether the client is served better with an older build than with one that has these platforms.
    func prefers(_ older: Digest, to current: PullablePlatforms) async -> Bool {
        guard !suffices(current) else { return false }
        return current.yields(to: await platforms(of: older), needingAttestations: needsAttestations)
    }

    /// Returns whether no other build can serve the client better.
    func suffices(_ platforms: PullablePlatforms) -> Bool {
        needsAttestations ? platforms.isWhole : !platforms.isEmpty
    }

    /// - Parameter stopsAtFirst: whether one runnable platform is enough. The result then tells only whether there is one.
    func platforms(of digest: Digest, holder: PeerName? = nil, stopsAtFirst: Bool = false) async
        -> PullablePlatforms
    {
        var inReach: Set<Digest> = []
        var platformManifests: Set<Digest> = []
        var requests = 0
        var isDone = false
        let lists = await ImageParts.load(digest) { digest in
            if isDone { return nil }
            var manifest = try? await coordinator.store.parsedManifest(digest)
            if manifest == nil, requests < Self.requestLimit {
                let isAnnounced = await cachedByPeers([digest]).count == 1
                if isAnnounced || holder != nil {
                    requests += 1
                    manifest = await manifestFromPeers(digest, holder: holder, isAnnounced: isAnnounced)
                }
            }
            guard let outline = manifest.flatMap(ManifestOutline.init) else { return nil }
            platformManifests.formUnion(
                outline.entries.filter { $0.platform?.isUnknown == false }.map(\.digest))
            guard await areInReach(outline.blobs, holder: holder) else { return outline }
            inReach.formUnion([digest] + outline.blobs)
            isDone = stopsAtFirst && outline.entries.isEmpty && platformManifests.contains(digest)
            return outline
        }
        return PullablePlatforms(lists) { inReach.contains($0.digest) }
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

extension Request {
    /// Whether the client is known to pull an image without its attestation: containerd, the tools of the `containers`
    /// libraries such as podman, and docker before release 29.
    var skipsAttestations: Bool {
        let product = (headers["User-Agent"] ?? "").prefix { $0 != " " }.split(separator: "/")
        guard product.count == 2 else { return false }
        if product[0] == "docker" { return Int(product[1].prefix { $0 != "." }).map { $0 < 29 } ?? false }
        return ["containerd", "containers", "cri-o", "libpod", "skopeo", "Buildah"].contains(product[0])
    }
}
