import ChunkStore
import GoProxyCore
import HTTPFront
import Logging
import OCI
import OCIClient
import PeerExchange
import PullThrough
import RegistryCore
import Support
import Upstream

/// Serves `blobs/<digest>`.
package final class BlobEndpoint: Sendable {
    /// A blob that the client may read.
    package enum Found {
        case body(FetchCoordinator.Opened)
        /// The result of a HEAD request for a blob that is not cached.
        case metadata(size: Int64?, Visibility, Response.Source)

        package init(_ content: NamedContent) { self = .body(.cached(content.reference, content.object)) }
    }

    private let source: any RegistrySource
    private let access: RepositoryAccess
    private let manifestStore: ManifestStore
    private let coordinator: FetchCoordinator
    private let misses: ScopedNegativeCache
    let stalePulls: StalePulls
    private let failures: FailedDeliveries
    private let settings: RegistryServerSettings
    private let audit: any AuditLog
    private let logger: Logger

    init(
        source: any RegistrySource, access: RepositoryAccess, manifestStore: ManifestStore,
        failures: FailedDeliveries, settings: RegistryServerSettings, audit: any AuditLog, logger: Logger
    ) {
        self.failures = failures
        (self.source, self.access, self.manifestStore, coordinator) = (
            source, access, manifestStore, manifestStore.coordinator
        )
        (self.settings, self.audit, self.logger) = (settings, audit, logger)
        misses = ScopedNegativeCache(
            lifetime: settings.missFor, limit: settings.missesAtMost, clock: coordinator.monotonicClock)
        stalePulls = StalePulls(lifetime: coordinator.policy.retryWindow, clock: coordinator.monotonicClock)
    }

    /// Returns the complete response if the blob is cached, accessible to the client and allowed without
    /// waiting.
    func hot(_ digest: Digest, _ admitted: AdmittedRequest) -> Response? {
        guard let name = admitted.target.reference,
            let (cached, object) = coordinator.hotReference(name, for: admitted.request),
            let object, admitted.admission.includes(cached.access),
            access.isAllowedNow(.image(admitted.repository, tag: nil, digest: digest)),
            access.isAllowedNow(.blob(admitted.repository, digest), admitted)
        else { return nil }
        let labels = admitted.target.labels(
            digest, type: MediaType.octets, cached.access, isShared: admitted.admission.shares(cached.access))
        var response = StoredBody.response(object, headers: labels.headers, request: admitted.request)
        if admitted.request.wantsReuse {
            response.reuse = CachedResponseReuse(
                cached, object, in: coordinator.store, audit: audit, isFinal: access.isFixed)
        }
        return response
    }

    func checkPolicy(_ digest: Digest, _ admitted: AdmittedRequest) async throws(RegistryError) {
        try await access.enforcePolicy(on: .image(admitted.repository, tag: nil, digest: digest))
        try await access.enforcePolicy(on: .blob(admitted.repository, digest), admitted)
    }

    /// Finds a blob or starts its download. Does not consult the policy.
    package func lookUp(_ digest: Digest, _ admitted: AdmittedRequest) async throws(RegistryError) -> Found {
        let repository = admitted.repository
        let name = repository.referenceName(of: digest)
        // The lookups below report an unreadable index.
        try? await coordinator.store.lookAhead([name, repository.partName(of: digest)], digest)
        if let cached = try await admitted.readable(name, in: coordinator) {
            return try await linked(digest, cached.reference, cached.object, admitted)
        }
        let lister = await manifestStore.lister(of: digest, in: repository)
        if let cached = await manifestStore.adopted(
            digest, listedBy: lister, for: admitted, isManifest: false, among: access.links)
        {
            return Found(cached)
        }
        if admitted.request.wantsRenewal { misses.forget(name) }
        var requester = await access.requester(for: admitted, probe: probe(digest, repository, size: nil))
        while true {
            let opened: FetchCoordinator.Opened
            do throws(FetchFailure) {
                try misses.check(name, as: requester)
                if let cached = try await vouchedFor(digest, admitted, isListed: lister != nil, as: requester)
                {
                    return Found(cached)
                }
                let size = await listedSize(of: digest, by: lister)
                if admitted.request.method == .head {
                    return try await head(digest, admitted, size: size, as: requester)
                }
                opened = try await body(digest, admitted, size: size, listedBy: lister, as: requester)
            } catch {
                if error.isNotFound, case .upstream(.refused(let refusal)) = error {
                    misses.remember(refusal, of: name, as: requester)
                }
                if let other = access.requester(after: error, to: requester, for: admitted) {
                    requester = other
                    continue
                }
                failures.note(error, of: .blob(digest), in: repository)
                throw admitted.error(error)
            }
            guard case .cached(let link, let object) = opened else { return .body(opened) }
            // The blob was cached meanwhile, possibly with credentials that this client does not have.
            return try await linked(digest, link, object, admitted)
        }
    }

    /// Requests an undelivered blob again, and records another failure.
    /// - Parameter isCutShort: whether to wait for the end of the download.
    func retry(_ digest: Digest, _ admitted: AdmittedRequest, isCutShort: Bool) async {
        guard case .body(let opened)? = try? await lookUp(digest, admitted), isCutShort else { return }
        do {
            _ = try await OpenedContent(opened, as: admitted.repository.referenceName(of: digest)).complete()
        } catch {
            failures.note(FetchFailure(error), of: .blob(digest), in: admitted.repository)
        }
    }

    /// Returns a probe that sends a HEAD request for the blob to the upstream.
    /// - Parameter size: the blob's size, if known. A response that does not clearly match the blob is then a
    ///   failure.
    private func probe(
        _ digest: Digest, _ repository: Repository, size: Int64?
    ) -> RepositoryAccess.Probe {
        { [source] requester async throws(UpstreamFailure) in
            try source.failIfSilent(repository.registry)
            let metadata = try await source.headBlob(digest, of: repository, as: requester)
            guard size.map({ metadata.isOf(digest, size: $0) }) ?? true else {
                throw .unusable(
                    upstream: repository.registry.text, reason: "the response does not match \(digest)")
            }
        }
    }

    // MARK: already cached

    /// Returns a blob that is linked to the repository, if the client may read it.
    private func linked(
        _ digest: Digest, _ link: Reference, _ object: StoredObject, _ admitted: AdmittedRequest
    ) async throws(RegistryError) -> Found {
        try await access.demand(link, admitted, probe: probe(digest, admitted.repository, size: object.size))
        return .body(.cached(link, object))
    }

    /// Links and returns a blob cached under another repository, once this repository's upstream confirms
    /// that it has the blob.
    /// - Parameter isListed: whether a manifest of this repository lists the blob.
    private func vouchedFor(
        _ digest: Digest, _ admitted: AdmittedRequest, isListed: Bool, as requester: UpstreamIdentity
    ) async throws(FetchFailure) -> NamedContent? {
        let object: StoredObject?
        do { object = try await access.links.confirmable(digest, for: admitted)?.open() } catch {
            guard case .tooManyFiles = FetchFailure(error) else { return nil }
            throw FetchFailure(error)
        }
        guard let object else { return nil }
        // If the blob was linked under this name since the lookup, the upstream has already confirmed it.
        let repository = admitted.repository
        if let linked = await coordinator.content(repository.referenceName(of: digest)),
            admitted.admission.includes(linked.reference.access)
        {
            return linked
        }
        let metadata: BlobMetadata
        do throws(UpstreamFailure) {
            metadata = try await source.headBlob(digest, of: repository, as: requester)
        } catch {
            guard admitted.request.method == .get, error.mayConcernHeadsOnly || isListed && error.isNotFound
            else { throw .upstream(error) }
            return nil
        }
        // On a mismatch the blob is downloaded and verified by its digest.
        guard metadata.isOf(digest, size: object.size) else { return nil }
        let link = await manifestStore.link(
            digest, size: object.size, in: repository, access: access.learn(metadata.access, of: repository),
            origin: .upstream(admitted.upstream.host.text))
        return NamedContent(link, object)
    }

    // MARK: from upstream

    /// Answers a HEAD request without downloading the blob.
    private func head(
        _ digest: Digest, _ admitted: AdmittedRequest, size: Int64?, as requester: UpstreamIdentity
    ) async throws(FetchFailure) -> Found {
        let metadata: BlobMetadata
        do throws(UpstreamFailure) {
            metadata = try await source.headBlob(digest, of: admitted.repository, as: requester)
        } catch {
            throw .upstream(error)
        }
        access.learn(metadata.access, of: admitted.repository)
        return .metadata(size: metadata.size ?? size, metadata.access, .upstream)
    }

    private func listedSize(of digest: Digest, by lister: Reference?) async -> Int64? {
        guard let lister else { return nil }
        // Docker schema 1 manifests have no sizes.
        return await manifestStore.part(digest, listedBy: lister).flatMap { $0.size > 0 ? $0.size : nil }
    }

    private func followsStaleManifest(_ admitted: AdmittedRequest, listedBy lister: Reference?) async -> Bool
    {
        await stalePulls.includes(admitted) {
            guard let lister else { return [] }
            let index = await manifestStore.lister(of: lister.digest, in: admitted.repository)
            return [index?.digest, lister.digest].compactMap(\.self)
        }
    }

    /// If a public manifest lists the blob, all clients share one download across repositories.
    private func body(
        _ digest: Digest, _ admitted: AdmittedRequest, size: Int64?, listedBy lister: Reference?,
        as requester: UpstreamIdentity
    ) async throws(FetchFailure) -> FetchCoordinator.Opened {
        let range = admitted.request.headers["Range"].flatMap { RangeRequest($0) }
        let (firstByte, count) = (range?.firstByte ?? 0, range?.byteCount)
        let waitsForLink = await !followsStaleManifest(admitted, listedBy: lister)
        if lister?.access == .public {
            var shared = fetchRequest(
                digest, admitted, as: .anonymous, size: size, isShared: true, count: count)
            shared.waitsForLink = waitsForLink
            switch await coordinator.open(shared, firstByte: firstByte, count: count) {
            // A link created by a concurrent request for another repository says nothing about access to this
            // one.
            case .success(.cached(let link, _)) where link.name != shared.name: break
            case .success(.streaming(let head, _, _)) where head.isPrivate: break
            case .success(let opened): return opened
            case .failure(let failure):
                // The upstream of another repository may have refused the request or required credentials.
                logger.debug("shared download of \(shared.name) failed: \(failure)")
                guard failure.isRefusal else { throw failure }
            }
        }
        var own = fetchRequest(digest, admitted, as: requester, size: size, isShared: false, count: count)
        own.waitsForLink = waitsForLink
        if coordinator.peers != nil {
            let probe = probe(digest, admitted.repository, size: size)
            own.peers = PeerFetchRequest(
                ask: admitted.repository.ask(for: digest),
                admitsPrivate: await access.takesPrivate(requester, admitted, probe: probe))
        }
        return try await coordinator.open(own, firstByte: firstByte, count: count).get()
    }

    private func fetchRequest(
        _ digest: Digest, _ admitted: AdmittedRequest, as requester: UpstreamIdentity, size: Int64?,
        isShared: Bool,
        count: Int64?
    ) -> FetchRequest {
        let name = admitted.repository.referenceName(of: digest)
        let repository = admitted.repository
        var request = FetchRequest(
            name: name, expected: digest, limit: size ?? settings.blobLimit, size: size,
            fillLimit: count.map { fillLimit(for: $0) } ?? settings.fillLimit,
            contentType: MediaType.octets,
            access: requester == .anonymous ? .public : nil,
            peers: isShared
                ? PeerFetchRequest(ask: ContentRequest(.blob(digest)), admitsPrivate: false) : nil,
            key: isShared ? DownloadKey(.content(digest)) : DownloadKey(.name(name), as: requester),
            sources: source.blob(digest, of: repository, as: requester).map {
                Fallback($0, onAnyFailure: true)
            },
            verifier: { DigestVerifier() })
        // A download may fail after its response has begun, or after its clients have given up.
        request.report = { [failures] failure, isCutShort in
            guard let failure else { return failures.forget(.blob(digest), in: repository) }
            guard DeliveryObstacle(failure) != nil else { return }
            failures.note(failure, of: .blob(digest), in: repository, isCutShort: isCutShort)
        }
        return request
    }

    /// Returns the largest blob size that is fetched in full for a range of `count` bytes, so that
    /// lazy-pulling clients cause traffic in proportion to what they read.
    private func fillLimit(for count: Int64) -> Int64 {
        min(settings.fillLimit, max(4 << 20, min(count, .max / 4) * 4))
    }

    // MARK: responses

    package func serve(_ found: Found, _ digest: Digest, _ admitted: AdmittedRequest) -> Response {
        var headers = RegistryResponses.headers(digest, type: MediaType.octets)
        switch found {
        case .body(.cached(let link, let object)):
            return admitted.given(
                RegistryResponses.cached(object, type: MediaType.octets, request: admitted.request),
                as: link.access)
        case .body(.streaming(let head, let subscription, let joined)):
            // Everyone who joined the download requested it with the same upstream identity.
            let response = coordinator.response(
                head, subscription, joined: joined, headers: headers, to: admitted.request,
                includesPrivate: true)
            return admitted.given(response, as: head.isPrivate ? .private : .public)
        case .metadata(let size, let access, let source):
            headers.add("Accept-Ranges", "bytes")
            if let size { headers.add("Content-Length", String(size)) }
            return admitted.given(
                Response(status: .ok, headers: headers, body: .none, servedFrom: source), as: access)
        }
    }
}

extension UpstreamFailure {
    /// Whether a GET may still succeed after a HEAD failed with this error. Some servers reject only HEAD,
    /// and the download decides whether to wait for an unreachable server.
    fileprivate var mayConcernHeadsOnly: Bool {
        switch self {
        case .refused(let refusal): !refusal.isNotFound && refusal.status != 401
        case .timeout, .cancelled: false
        case .unreachable, .backingOff, .cutShort, .tooLong, .unusable, .unable: true
        }
    }
}

extension FetchFailure {
    /// Whether the upstream responded but did not serve the blob to the requester.
    fileprivate var isRefusal: Bool {
        switch self {
        case .upstream(.refused(let refusal)): refusal.status < 500
        case .upstream(.unusable): true
        default: false
        }
    }
}
