import Bandwidth
import ChunkStore
import HTTPFront
import OCI
import Prefetch
import PullThrough
import RegistryCore
import Support
import Upstream

/// Serves `manifests/<reference>`.
package final class ManifestEndpoint: Sendable {
    /// A manifest that the client may read and that the policy allows.
    typealias Found = (content: NamedContent, stale: Staleness?)

    /// The most tags that one missing part of an image revalidates.
    private static let revalidationLimit = 4

    let access: RepositoryAccess
    let retries: DeliveryRetries
    private let blobs: BlobEndpoint
    private let names: NamePuller
    private let manifests: ManifestFetch
    private let manifestStore: ManifestStore
    private let linker: BlobLinker
    private let regressions: TagRegressionCheck
    private let coordinator: FetchCoordinator
    private let pulls: PullTracker?
    private let tags: TagAuthoritySlot
    private let audit: any AuditLog

    init(
        access: RepositoryAccess, names: NamePuller, manifests: ManifestFetch, manifestStore: ManifestStore,
        blobs: BlobEndpoint, pulls: PullTracker?, tags: TagAuthoritySlot, audit: any AuditLog
    ) {
        self.blobs = blobs
        retries = DeliveryRetries(
            failures: manifests.failures, clock: manifests.coordinator.monotonicClock,
            logger: manifestStore.logger)
        self.tags = tags
        self.pulls = pulls
        (self.access, self.names, self.manifests) = (access, names, manifests)
        (self.manifestStore, self.coordinator, self.audit) = (manifestStore, manifestStore.coordinator, audit)
        regressions = TagRegressionCheck(coordinator: manifestStore.coordinator, logger: manifestStore.logger)
        linker = BlobLinker(source: manifests.source, access: access, manifestStore: manifestStore)
    }

    /// Returns the complete response if the manifest is cached, fresh, accessible to the client and allowed
    /// without waiting.
    func hot(_ reference: ManifestReference, _ admitted: AdmittedRequest) -> Response? {
        guard let name = admitted.target.reference,
            let (cached, object) = coordinator.hotReference(name, for: admitted.request),
            let object, cached.isOfManifest, !cached.isOfSignedManifest,
            admitted.admission.includes(cached.access)
        else { return nil }
        let isHosted = admitted.upstream.hosted != nil
        if isHosted, !cached.isPushed(to: admitted.repository.registry) { return nil }
        var tag: Tag?
        if case .tag(let mutable) = reference {
            guard coordinator.isFresh(cached, for: admitted.freshFor(mutable)),
                !admitted.request.wantsRenewal, manifests.failures.all(in: admitted.repository).isEmpty,
                AcceptList(admitted.request.headers).accepts(cached.contentType),
                tags.authority?.permits(cached.digest, for: name) != false
            else { return nil }
            tag = mutable
        }
        guard access.isAllowedNow(.image(admitted.repository, tag: tag, digest: cached.digest)),
            access.isAllowedNow(.manifest(admitted.repository, tag: tag, cached.digest), admitted)
        else {
            return nil
        }
        let labels = admitted.target.labels(
            cached.digest, type: cached.contentType, cached.access,
            isShared: admitted.admission.shares(cached.access)
        )
        let event = allowed(admitted, labels.name, origin: "store")
        var response = StoredBody.response(object, headers: labels.headers, request: admitted.request)
        if isHosted, tag != nil {
            response.headers.add(NodeHeaders.tagTime, "\(cached.learned.milliseconds)")
        }
        if admitted.request.wantsReuse {
            response.reuse = CachedResponseReuse(
                cached, object, in: coordinator.store, audit: audit, event: event,
                isFinal: tag == nil && access.isFixed)
        }
        pulls?.observe(manifest: cached.digest, in: &response, to: admitted)
        return response
    }

    private func requested(
        _ reference: ManifestReference, known: Digest? = nil, _ admitted: AdmittedRequest
    ) -> RequestedManifest {
        RequestedManifest(
            reference: reference, known: known, admitted: admitted, manifests: manifests,
            manifestStore: manifestStore,
            linker: linker, regressions: regressions)
    }

    func lookUp(_ reference: ManifestReference, _ admitted: AdmittedRequest) async throws(RegistryError)
        -> Found
    {
        let (found, tag): (Found, Tag?) =
            switch reference {
            case .tag(let tag): (try await manifest(tag, admitted), tag)
            case .digest(let digest): ((try await manifest(digest, admitted), nil), nil)
            }
        try await access.enforcePolicy(
            on: .manifest(admitted.repository, tag: tag, found.content.reference.digest), admitted)
        return found
    }

    /// Verifies a client's credentials for a manifest, so that they are known during an outage.
    func verifyCredentials(of admitted: AdmittedRequest, for link: Reference) async {
        _ = await access.mayHave(
            link, admitted, probe: manifests.probe(.digest(link.digest), of: admitted.repository))
    }

    // MARK: by tag

    /// A tag that a rollout decides is fetched by its digest, so no source can answer with another build.
    private func manifest(_ tag: Tag, _ admitted: AdmittedRequest) async throws(RegistryError) -> Found {
        let name = admitted.repository.referenceName(of: tag)
        guard let authority = tags.authority, let ruling = await authority.ruling(on: name) else {
            return try await resolve(tag, admitted)
        }
        var digest = ruling.digest
        if ruling.isProvisional {
            let answer: Result<Found, RegistryError>
            do { answer = .success(try await resolve(tag, admitted, isRolledOut: true)) } catch {
                if error.isOwnDenial { throw error }
                answer = .failure(error)
            }
            let answered = try? answer.get().content.reference.digest
            guard answered != digest, let decided = await authority.review(name), decided != answered else {
                return try answer.get()
            }
            digest = decided
        }
        try await access.enforcePolicy(on: .image(admitted.repository, tag: tag, digest: digest))
        return (try await manifest(digest, allowedFor: admitted), nil)
    }

    private func resolve(_ tag: Tag, _ admitted: AdmittedRequest, isRolledOut: Bool = false)
        async throws(RegistryError) -> Found
    {
        let repository = admitted.repository
        let cached = await manifestStore.manifest(repository.referenceName(of: tag))
        let known = cached?.reference.digest
        try await access.enforcePolicy(on: .image(repository, tag: tag, digest: known))
        if let cached, await manifestStore.isPinned(cached.reference.name) {
            let probe = manifests.probe(.digest(cached.reference.digest), of: repository)
            try await access.demand(cached.reference, admitted, probe: probe)
            return (cached, nil)
        }
        var requested = requested(.tag(tag), known: known, admitted)
        requested.isRolledOut = isRolledOut
        var open = cached
        if let cached, await !access.mayHave(cached.reference, admitted, probe: requested.probe) {
            open = nil
        }
        switch await requested.answer(from: names, cached: open) {
        case .found(var content, var stale):
            if stale == nil { content = await negotiate(content, tag, admitted) }
            if content.source == .peer, content.reference.isImported {
                await requested.waitForParts(of: content)
            }
            (content, stale) = await earlierBuilds(of: tag, requested).choice(over: (content, stale))
            if content.reference.digest != known {
                try await access.enforcePolicy(
                    on: .image(repository, tag: tag, digest: content.reference.digest))
            }
            return (content, stale)
        case .failed(let failure, let isKept):
            // This node or a peer has the manifest. Clients send their credentials only after a challenge.
            if requested.withheld.current != nil { throw admitted.privacyError }
            if let cached, open == nil,
                NamePlan.challenges(
                    isAnswer: failure.isVerdict && !isKept, hiddenEntryIsImported: cached.reference.isImported
                )
            {
                throw admitted.privacyError
            }
            throw admitted.error(failure, withholding: requested.obstacleToNewTarget(failure))
        }
    }

    private func earlierBuilds(of tag: Tag, _ requested: RequestedManifest) -> EarlierBuilds {
        let client = requested.admitted.request(for: .manifest(.tag(tag)))
        return EarlierBuilds(requested: requested, tag: tag, names: names, retries: retries) { part in
            await StoreUse.unrecorded { await self.retry(part, for: client) }
        }
    }

    /// Requests an undelivered part again. Its failure ends unless it meets an obstacle again.
    private func retry(_ part: FailedDeliveries.Part, for client: AdmittedRequest) async {
        let failures = manifests.failures
        let repository = client.repository
        guard manifests.source.isAsked(repository.registry), let failure = failures.all(in: repository)[part]
        else { return }
        switch part {
        case .target(let tag): await Flow.$isPrefetch.withValue(true) { await revalidate(tag, client) }
        case .manifest(let digest):
            _ = try? await manifest(digest, allowedFor: client.request(for: .manifest(.digest(digest))))
        case .blob(let digest):
            await blobs.retry(
                digest, client.request(for: .blob(digest)), isCutShort: failure.isCutShort)
        }
        if failures.all(in: repository)[part]?.latest == failure.latest {
            failures.forget(part, in: repository)
        }
    }

    /// Returns the tag's manifest or, if the client does not accept its type, the upstream's alternative, if
    /// there is one.
    private func negotiate(_ content: NamedContent, _ tag: Tag, _ admitted: AdmittedRequest) async
        -> NamedContent
    {
        let accept = AcceptList(admitted.request.headers)
        if accept.accepts(content.reference.contentType) { return content }
        return await converted(tag, for: accept, admitted) ?? content
    }

    /// Fetches the manifest that the upstream serves under a tag for the given `Accept` list. Does not update
    /// the tag.
    private func converted(
        _ tag: Tag, for accept: AcceptList, _ admitted: AdmittedRequest
    ) async -> NamedContent? {
        let repository = admitted.repository
        guard manifests.source.isAsked(repository.registry) else { return nil }
        let requester = await access.requester(
            for: admitted, probe: manifests.probe(.tag(tag), of: repository))
        do throws(FetchFailure) {
            let metadata = try await manifests.head(tag, of: repository, as: requester, accept: accept)
            guard let digest = metadata.digest else {
                let found = try await manifests.get(.tag(tag), of: repository, as: requester, accept: accept)
                let link = manifestStore.references(to: found, in: repository)[0]
                return NamedContent(found.bytes, as: link, from: .upstream)
            }
            if let cached = await manifestStore.manifest(repository.referenceName(of: digest)) {
                return cached
            }
            guard
                case .found(let content, _) = await names.answer(
                    requested(.digest(digest), admitted), cached: nil)
            else { return nil }
            return content
        } catch {
            return nil
        }
    }

    /// Revalidates the cached tags of the image that lists `digest`, which the upstream no longer has. They have
    /// probably moved, and the client's next attempt must get the new image.
    func revalidateTags(listing digest: Digest, _ admitted: AdmittedRequest) async {
        let repository = admitted.repository
        guard admitted.admission.scope == nil,
            let manifest = await manifestStore.lister(of: digest, in: repository)
        else { return }
        let index = await manifestStore.lister(of: manifest.digest, in: repository)
        let tags = await manifestStore.tags(
            of: [manifest.digest, index?.digest].compactMap(\.self), in: repository)
        _ = try? await Array(tags.prefix(Self.revalidationLimit)).concurrentMap(
            atOnce: Self.revalidationLimit
        ) {
            await self.revalidate($0, admitted)
        }
    }

    private func revalidate(_ tag: Tag, _ admitted: AdmittedRequest) async {
        guard let cached = await manifestStore.manifest(admitted.repository.referenceName(of: tag)),
            await !manifestStore.isPinned(cached.reference.name)
        else { return }
        let requested = requested(.tag(tag), known: cached.reference.digest, admitted)
        guard await access.mayHave(cached.reference, admitted, probe: requested.probe) else { return }
        _ = await names.answer(requested, cached: cached, isRefresh: true)
    }

    // MARK: by digest

    private func manifest(_ digest: Digest, _ admitted: AdmittedRequest) async throws(RegistryError)
        -> NamedContent
    {
        try await access.enforcePolicy(on: .image(admitted.repository, tag: nil, digest: digest))
        return try await manifest(digest, allowedFor: admitted)
    }

    private func manifest(_ digest: Digest, allowedFor admitted: AdmittedRequest) async throws(RegistryError)
        -> NamedContent
    {
        let repository = admitted.repository
        if let cached = await manifestStore.manifest(repository.referenceName(of: digest)) {
            let probe = manifests.probe(.digest(digest), of: repository)
            try await access.demand(cached.reference, admitted, probe: probe)
            return cached
        }
        let lister = await manifestStore.lister(of: digest, in: repository)
        if let cached = await manifestStore.adopted(
            digest, listedBy: lister, for: admitted, isManifest: true, among: access.links)
        {
            return cached
        }
        switch await names.answer(requested(.digest(digest), admitted), cached: nil) {
        case .found(let content, _): return content
        case .failed(let failure, _):
            let isWithheld = !failure.isVerdict && !admitted.admission.includesPrivate
            if isWithheld, await manifests.isPrivateAtPeers(digest, of: repository) {
                throw admitted.privacyError
            }
            throw admitted.error(failure)
        }
    }

    // MARK: responses

    /// Records a manifest in the audit log, and returns the digest by which clients know it.
    @discardableResult
    func record(_ content: NamedContent, _ admitted: AdmittedRequest) async -> Digest {
        let reference = content.reference
        var digest = content.object.digest
        if reference.isOfSignedManifest,
            let bytes = try? await content.object.wholeBytes(atMost: Manifest.limit)
        {
            digest = Digest(ofManifest: bytes, expecting: nil)
        }
        allowed(admitted, "\(digest)", origin: content.source == .local ? "store" : reference.origin.text)
        return digest
    }

    package func serve(_ content: NamedContent, _ admitted: AdmittedRequest, stale: Staleness? = nil) async
        -> Response
    {
        let (reference, digest) = (content.reference, await record(content, admitted))
        var response = RegistryResponses.cached(
            content.object, as: digest, type: reference.contentType, request: admitted.request, stale: stale)
        response.servedFrom = content.source
        pulls?.observe(manifest: digest, in: &response, to: admitted)
        return admitted.given(response, as: reference.access)
    }

    /// Records manifest downloads in the audit log, because every image pull starts with a manifest.
    /// - Returns: the recorded event.
    @discardableResult
    private func allowed(_ admitted: AdmittedRequest, _ digest: String, origin: String) -> AuditEvent? {
        guard admitted.request.method == .get else { return nil }
        let event = AuditEvent(
            .allow, admitted.target.subject, client: admitted.request.client, origin: origin, digest: digest)
        audit.record(event)
        return event
    }
}
