import ChunkStore
import OCI
import OCIClient
import PeerExchange
import PullThrough
import RegistryCore
import Support
import Upstream

/// Fetches manifests from the upstream and from peers, and verifies them.
struct ManifestFetch: Sendable {
    let source: any RegistrySource
    let access: RepositoryAccess
    let incident: DockerHubIncident
    let failures: FailedDeliveries
    let coordinator: FetchCoordinator
    /// The delay before each retry of a failed upstream request.
    let retryPauses: [Duration]

    /// Returns a probe that sends a HEAD request for the manifest. A response that does not clearly describe
    /// a manifest is a failure.
    func probe(_ reference: ManifestReference, of repository: Repository) -> RepositoryAccess.Probe {
        { requester async throws(UpstreamFailure) in
            try source.failIfSilent(repository.registry)
            let metadata = try await source.head(reference, of: repository, accept: [], as: requester)
            guard metadata.isOfManifest else {
                throw .unusable(
                    upstream: metadata.origin,
                    reason: "the response to a manifest HEAD request lacks the headers of a manifest")
            }
        }
    }

    /// Sends a HEAD request, which does not count against rate limits.
    func head(
        _ tag: Tag, of repository: Repository, as requester: UpstreamIdentity,
        accept: AcceptList = AcceptList()
    ) async throws(FetchFailure) -> ManifestMetadata {
        do throws(UpstreamFailure) {
            let metadata = try await source.head(
                .tag(tag), of: repository, accept: accept.types, as: requester)
            if metadata.access == .public { incident.served(by: repository.registry) }
            return metadata
        } catch {
            throw .upstream(error)
        }
    }

    func get(
        _ reference: ManifestReference, of repository: Repository, as requester: UpstreamIdentity,
        accept: AcceptList = AcceptList()
    ) async throws(FetchFailure) -> VerifiedManifest {
        let (metadata, bytes) = try await ask(reference, repository, requester, accept)
        let what = repository.referenceName(of: reference)
        let expected: Digest? = if case .digest(let digest) = reference { digest } else { metadata.digest }
        let found = Digest(ofManifest: bytes, expecting: expected)
        if let expected, expected != found {
            throw coordinator.reportDigestMismatch([metadata.origin], about: what, found: found)
        }
        var content: Manifest?
        do throws(ManifestError) {
            content = try Manifest(parsing: bytes)
            // Without a digest to verify, the body could be something else, such as a captive portal's login
            // page.
            if case .tag = reference, content?.isSubstantial == false {
                throw ManifestError("the manifest references no content")
            }
        } catch {
            guard case .digest = reference else {
                throw .upstream(.unusable(upstream: metadata.origin, reason: "\(what): \(error)"))
            }
        }
        return VerifiedManifest(
            digest: found, bytes: bytes,
            mediaType: content?.type(told: metadata.mediaType) ?? metadata.mediaType,
            content: content, access: access.learn(metadata.access, of: repository),
            origin: .upstream(metadata.origin), tagTime: metadata.tagTime)
    }

    private func ask(
        _ reference: ManifestReference, _ repository: Repository, _ requester: UpstreamIdentity,
        _ accept: AcceptList
    ) async throws(FetchFailure) -> (ManifestMetadata, [UInt8]) {
        var pauses = retryPauses[...]
        while true {
            do throws(UpstreamFailure) {
                return try await source.manifest(
                    reference, of: repository, accept: accept.types, as: requester)
            } catch {
                guard error.isHiccup, let pause = pauses.popFirst() else { throw .upstream(error) }
                // The fetch is shared by all clients and is never cancelled.
                try? await coordinator.monotonicClock.sleep(for: pause)
            }
        }
    }

    /// Fetches a manifest from peers.
    /// - Parameters:
    ///   - takesPrivate: whether the client may read private content of the repository.
    ///   - metadata: the upstream's current metadata for the manifest, which overrides the peer's.
    func fromPeers(
        _ digest: Digest, of repository: Repository, metadata: ManifestMetadata? = nil,
        takesPrivate: () async -> Bool = { true }
    ) async -> VerifiedManifest? {
        guard let peers = coordinator.peers,
            let file = await peers.whole(repository.ask(for: digest), limit: Int(Manifest.limit))
        else { return nil }
        if file.metadata.access == .private, await !takesPrivate() { return nil }
        guard Digest(ofManifest: file.bytes, expecting: digest) == digest else {
            peers.reject(repository.ask(for: digest), at: file.peer)
            await peers.sentBadData(file.peer, what: "sent data that does not match \(repository)@\(digest)")
            return nil
        }
        return proven(file, digest, of: repository, metadata: metadata)
    }

    /// Returns whether a peer has the manifest as private content of the repository.
    func isPrivateAtPeers(_ digest: Digest, of repository: Repository) async -> Bool {
        await coordinator.peers?.whole(repository.ask(for: digest), limit: Int(Manifest.limit), waits: false)?
            .metadata.access == .private
    }

    /// Wraps a peer's file that is known to match the digest.
    func proven(
        _ file: PeerFile, _ digest: Digest, of repository: Repository, metadata: ManifestMetadata? = nil
    ) -> VerifiedManifest {
        let content = try? Manifest(parsing: file.bytes)
        let type = metadata?.mediaType ?? file.metadata.contentType ?? MediaType.octets
        return VerifiedManifest(
            digest: digest, bytes: file.bytes, mediaType: content?.type(told: type) ?? type, content: content,
            access: metadata.map { access.learn($0.access, of: repository) } ?? file.metadata.access,
            origin: file.peer.origin, tagTime: metadata?.tagTime)
    }
}

extension RegistrySource {
    /// Keeps a client from waiting for a silent registry to say whether its credentials are needed or valid.
    func failIfSilent(_ registry: RegistryHost) throws(UpstreamFailure) {
        guard (self as? RegistryClient)?.isSilent(registry) == true else { return }
        throw .unreachable(upstream: registry.text, reason: "it has stopped responding")
    }
}

extension Repository {
    /// Returns the peer request for content of the repository, identified by its link.
    package func ask(for digest: Digest) -> ContentRequest {
        ContentRequest(.blob(digest), under: referenceName(of: digest))
    }
}
