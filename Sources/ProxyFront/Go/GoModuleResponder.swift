import Access
import ChunkStore
import DeltaTransfer
import GoModule
import GoProxyCore
import HTTPFront
import Logging
import PullThrough
import StatusReport
import Support
import Upstream

/// The Go module proxy. Serves every endpoint of the protocol (go.dev/ref/mod, "GOPROXY protocol") from the
/// store, from a download in progress, or from the upstream.
///
/// A cache hit is served on the event loop. Anything that must wait runs as a task, and its downloads belong
/// to `FetchCoordinator`, not to the request.
public final class GoModuleResponder: Responder {
    package let configuration: GoModuleConfiguration
    package let access: any AccessControl
    package let policy: any PolicyControl
    package let audit: any AuditLog
    package let failures: ServingFailures
    package let sources: ModuleSources
    package let coordinator: FetchCoordinator
    private let logger: Logger
    private let review: VisibilityReview
    private let names: NamePuller
    private let nextSource: NextSource
    let zips: ModuleZips
    let readAhead: ModuleReadAhead
    let deltas: ZipDeltaEndpoint?
    let sumDatabases: SumDBs?
    /// Accepts published modules. Nil if this node hosts none.
    let host: (any ModuleHost)?
    private let targets = RequestTargetCache<GoTarget>()
    private let openFiles: PublicFileCache
    /// The pins that the node sets for itself. Evicting a checksum would let the next upstream redefine a
    /// private module, and evicting the marker would restart the visibility review.
    package static let ownPins = [PinnedSums.prefix + "*", VisibilityReview.mark]

    /// - Parameters:
    ///   - sumAuthority: the authority against which modules are verified.
    ///   - sumDatabases: the databases served under `/sumdb/`, or nil for none.
    ///   - access: decides which client may read which module.
    ///   - policy: decides which modules may be served at all.
    ///   - failures: records the requests that fail.
    ///   - host: returns the host of the published modules, which stores them through the importer.
    package init(
        _ configuration: GoModuleConfiguration, coordinator: FetchCoordinator, pool: UpstreamPool,
        sumAuthority: any SumAuthority, sumDatabases: SumDBs? = nil,
        access: any AccessControl = AccessRules.open, policy: any PolicyControl = NoPolicy(),
        audit: any AuditLog = NoAuditLog(), failures: ServingFailures = ServingFailures(),
        deltas: DeltaService? = nil, host: ((ModuleImporter) -> any ModuleHost)? = nil, logger: Logger
    ) {
        self.configuration = configuration
        self.failures = failures
        self.coordinator = coordinator
        self.access = access
        self.policy = policy
        self.audit = audit
        self.logger = logger
        self.sumDatabases = sumDatabases
        self.deltas = deltas.map { ZipDeltaEndpoint(sender: $0.sender, coordinator: coordinator) }
        openFiles = PublicFileCache(configuration, access, policy)
        let check = SumCheck(
            authority: sumAuthority, pins: PinnedSums(store: coordinator.store, clock: coordinator.clock),
            privateModules: ModulePatterns(
                configuration.privateModules.patterns + configuration.remote.atParents.patterns),
            consultsDatabases: configuration.consultsDatabases, timeout: configuration.databaseTimeout,
            metrics: coordinator.metrics, audit: audit, logger: logger)
        let upstreams = ModuleUpstreams(configuration)
        if let notice = upstreams.notice { logger.notice("\(notice)") }
        review = VisibilityReview(
            upstreams: upstreams, check: check, coordinator: coordinator, pool: pool, logger: logger)
        sources = ModuleSources(
            upstreams: upstreams, pool: pool, check: check, coordinator: coordinator,
            unverified: UnverifiedContent(
                store: coordinator.store, check: check, clock: coordinator.clock, logger: logger),
            freshFor: configuration.freshFor,
            queriesFreshFor: configuration.queriesFreshFor ?? configuration.freshFor,
            gitFreshFor: configuration.gitFreshFor ?? configuration.freshFor,
            responseTimeout: configuration.responseTimeout, logger: logger)
        if let sumDatabases, let host, !configuration.hosted.isEmpty {
            let intake = ModuleImporter(
                store: coordinator.store, sums: sumDatabases, privateModules: configuration.privateModules,
                clock: coordinator.clock, unverified: sources.unverified, audit: audit, logger: logger)
            self.host = host(intake)
        } else {
            self.host = nil
        }
        names = NamePuller(
            NamePuller.Settings(
                timeout: configuration.refreshTimeout, missFor: configuration.missFor,
                missForAtLeast: configuration.missForAtLeast ?? configuration.missFor,
                missesAtMost: configuration.missesAtMost), coordinator: coordinator, logger: logger)
        sources.followNeighbors()
        pool.checkTogether(configuration.upstreams.upstreams)
        nextSource = NextSource(sources: sources, databases: sumDatabases)
        readAhead = ModuleReadAhead(sources: sources)
        zips = ModuleZips(
            sources: sources,
            misses: ScopedNegativeCache(
                lifetime: configuration.missForAtLeast ?? configuration.missFor,
                limit: configuration.missesAtMost, clock: coordinator.monotonicClock),
            fillLimit: configuration.fillLimit)
    }

    /// Returns the upstreams that are queried for a module.
    package func upstreams(for module: ModulePath) -> [Upstream] {
        sources.upstreams.isReserved(module) ? [] : sources.upstreams.asked(for: module).list.upstreams
    }

    /// Returns whether this node's own configuration sets the source of a module, regardless of what other
    /// nodes host.
    func isConfigured(_ module: ModulePath) -> Bool { sources.upstreams.isConfigured(module) }

    /// Returns the reason why a module hosted by another node is not served here, or nil for any other
    /// module.
    package func reservation(of module: ModulePath) -> String? {
        guard sources.upstreams.isReserved(module) else { return nil }
        return
            "module \(module.text) is hosted by another node and is not requested from any proxy: use that node, add the same "
            + "[[go.hosted]] with replicas to this node, or make that node the parent and grant this node access there; go.private "
            + "on this node overrides this"
    }

    /// Content that has not been verified against its checksum database yet.
    public var unverified: UnverifiedContent { sources.unverified }

    /// Does the work that must finish before the first request.
    public func prepare() async { await review.run() }

    /// Periodically retries verification of unverified content, until the task is cancelled.
    public func maintain() async { await recheck() }

    private func recheck() async {
        do {
            let pins = try await coordinator.store.pins()
            for own in Self.ownPins where !pins.contains(own) { try await coordinator.store.pin(own) }
        } catch {
            logger.error("failed to pin module metadata: \(error)")
        }
        await unverified.load()
        await PeriodicTask.run(every: configuration.recheckEvery, clock: sources.pool.clock) {
            if unverified.count > 0 { await unverified.recheck() }
        }
    }

    public func respond(to request: Request) -> Answer {
        guard request.method == .get || request.method == .head else {
            if request.method == .put, let host { return host.publish(request, at: self) }
            return .now(
                .text(.methodNotAllowed, "only GET and HEAD are allowed", headers: ["Allow": "GET, HEAD"])
            )
        }
        if let response = plain(request) { return .now(response) }
        if let files = ModuleBatch.requests(in: request) { return batch(of: files) }
        if let target = targets.meaning(of: request) { return admitting(target, request) }
        let parsed: GoRequest
        do throws(GoRequestError) {
            parsed = try GoRequest(parsing: request.target, databases: sumDatabases?.names ?? [])
        } catch {
            return .now(.text(Status(error.statusCode), error.description))
        }
        // 403, because a 404 would send the go command to its next proxy with the name.
        if let module = parsed.module, let reason = reservation(of: module) {
            return admitting(request, to: module) { _ in .now(GoResponses.denied(reason)) }
        }
        if case .sumDB(let name, let asked) = parsed {
            guard let sumDatabases else { return .now(.text(.notFound, "not found")) }
            guard let module = parsed.module else {
                return nextSource.respond(to: asked, of: name, request)
                    .asked(by: request, at: sources.pool.localHop, or: GoResponses.loop)
            }
            return admitting(request, to: module) { [parsed] general in
                let admission = general.applyingScope(toLookup: parsed)
                if self.sources.check.isPrivate(module) {
                    return .now(self.unrecorded(module, request, admission).response)
                }
                let access: Visibility = sumDatabases.isPrivate(name) ? .private : .public
                guard admission.includes(access) else {
                    return .now(self.refusedPrivate(module, module.text, request, admission).response)
                }
                let answer = self.nextSource.respond(to: asked, of: name, request)
                guard case .later(let make) = answer else { return answer.given(to: admission, as: access) }
                let later = Answer.later {
                    let response = await make()
                    // The node may first learn from a parent's response that the database is private.
                    let access: Visibility = sumDatabases.isPrivate(name) ? .private : .public
                    guard admission.includes(access) else {
                        return self.refusedPrivate(module, module.text, request, admission).response
                    }
                    return response.given(to: admission, as: access)
                }
                return later.asked(by: request, at: self.sources.pool.localHop, or: GoResponses.loop)
            }
        }
        let target: GoTarget
        do throws(ReferenceNameError) {
            guard let resource = try GoResource(parsed) else { return .now(.text(.notFound, "not found")) }
            target = GoTarget(resource)
        } catch {
            return .now(.text(.notFound, "not found: \(error)"))
        }
        let answer = admitting(target, request)
        if case .now = answer { targets.note(target, of: request) }
        return answer
    }

    public func publicFile(at target: UnsafeRawBufferPointer) -> PublicFile? {
        guard let file = ImmutableFileName(target.assumingMemoryBound(to: UInt8.self)),
            openFiles.contain(file.name),
            let object = coordinator.store.hotPublicObject(file.name), case .bytes(let bytes) = object.body
        else { return nil }
        return PublicFile(
            headers: GoResponses.headers(ofOpen: file.kind, digest: object.digest), bytes: bytes)
    }

    /// The fast path for most requests: a cached, immutable `go.mod` or `.info` for a client without
    /// credentials.
    private func plain(_ request: Request) -> Response? {
        guard request.query == nil, !request.bringsCredentials, let file = ImmutableFileName(request.target),
            openFiles.contain(file.name)
        else { return nil }
        let version = request.wantsReuse ? coordinator.store.version(of: file.name) : nil
        guard let (reference, object) = coordinator.store.hotReference(file.name), let object,
            case .bytes = object.body, reference.access == .public, reference.verified != .unverified
        else { return nil }
        let headers = GoResponses.headers(ofOpen: file.kind, digest: object.digest)
        var response = StoredBody.response(object, headers: headers, request: request)
        if request.wantsReuse {
            response.reuse = CachedResponseReuse(
                reference, object, in: coordinator.store, audit: audit, isFinal: policy.isFixed,
                since: version
            )
        }
        return response
    }

    private func admitting(_ target: GoTarget, _ request: Request) -> Answer {
        let module = target.resource.module
        let verdict = access.admit(request, to: .module(module))
        // Most clients are admitted immediately, which needs no escaping closure.
        if case .now(.success(let admission)) = verdict { return permitted(target, request, admission) }
        return admitting(verdict, request, to: module) { self.permitted(target, request, $0) }
    }

    /// Serves fresh cached content immediately, and moves all other requests off the event loop.
    func answer(_ target: GoTarget, _ request: Request, _ admission: Admission) -> Answer {
        let resource = target.resource
        guard let (reference, object) = coordinator.hotReference(resource.name, for: request), let object,
            !resource.namesVersions
                || sources.dependableLists.contains(reference, now: sources.pool.clock.now),
            sources.isFresh(resource, reference),
            resource.isImmutable || !request.wantsRenewal,
            admission.includes(reference.access) || !review.isSuspect(reference),
            resource.kind != .zip || BodyPrefix(of: request) == nil
        else {
            return later(request) { await self.cold(resource, request, admission) }
        }
        guard admission.includes(reference.access) else {
            return .now(refusedPrivate(resource, request, admission).response)
        }
        if resource.isImmutable, resource.kind != .zip, admission == .anonymous, !request.bringsCredentials {
            openFiles.note(resource.name)
        }
        let event = allowed(resource, request, origin: "store", digest: reference.h1)
        let headers = target.headers(
            object.digest, reference.verified, reference.access,
            isShared: admission.shares(reference.access))
        var response = StoredBody.response(object, headers: headers, request: request)
        if request.wantsReuse {
            response.reuse = CachedResponseReuse(
                reference, object, in: coordinator.store, audit: audit, event: event,
                isFinal: resource.isImmutable && reference.verified != .unverified && policy.isFixed)
        }
        return .now(response)
    }

    /// Defers a response that must wait for the disk, a download or the upstream.
    package func later(_ request: Request, _ make: @escaping @Sendable () async -> Response) -> Answer {
        Answer.later { await Response.renewable(make) }
            .asked(by: request, at: sources.pool.localHop, or: GoResponses.loop)
    }

    private func cold(_ resource: GoResource, _ request: Request, _ admission: Admission) async -> Response {
        coordinator.copyHints.noteRequest(of: resource.name)
        return await response(find(resource, request, admission), resource, request, admission)
    }

    /// The result of a lookup. The content may be private.
    enum Found {
        case content(NamedContent, stale: Staleness?)
        case download(BodyHead, Download.Subscription, joined: Bool)
        case failure(GoProxyError)
    }

    func response(
        _ found: Found, _ resource: GoResource, _ request: Request, _ admission: Admission
    ) async -> Response {
        let response = await standardResponse(found, resource, request, admission)
        return await nextSource.adapted(response, to: request, for: resource)
    }

    private func standardResponse(
        _ found: Found, _ resource: GoResource, _ request: Request, _ admission: Admission
    ) async -> Response {
        switch found {
        case .content(let content, let stale):
            guard resource.kind == .zip, let prefix = BodyPrefix(of: request),
                await prefix.begins(content.object)
            else {
                return served(resource, content, request, admission, stale: stale)
            }
            return served(resource, content, request.unconditional, admission).goingOn(behind: prefix)
        case .download(let head, let subscription, let joined):
            return await streaming(resource, head, subscription, joined: joined, request, admission)
        case .failure(let error): return error.response
        }
    }

    func find(_ resource: GoResource, _ request: Request, _ admission: Admission) async -> Found {
        var cached: NamedContent?
        if let error = await fetchHosted(resource, admission) { return .failure(error) }
        do throws(FetchFailure) { cached = try await coordinator.readable(resource.name) } catch {
            return .failure(GoProxyError(error))
        }
        if let found = cached?.reference, !admission.includes(found.access) {
            guard let shown = await review.shown(resource, found) else {
                return .failure(refusedPrivate(resource, request, admission))
            }
            cached?.reference = shown
        }
        if host != nil, sources.upstreams.isHosted(resource.module) {
            if let content = await hosted(resource, admission) { return .content(content, stale: nil) }
            if cached == nil, !mayFetchFromPeers(resource) {
                return .failure(failed(.notCached, resource, admission))
            }
        }
        let readsAhead = cached == nil ? await readAhead(after: resource, request) : false
        if resource.kind == .zip { return await zip(resource, cached, request, admission) }
        let file = RequestedFile(
            resource: resource, admission: admission, sources: sources, readAhead: readAhead,
            fetchZip: { await self.fetchWhole($0, for: request, $1) },
            admit: { admission == .command ? admission : await self.admission(of: request, to: $0) })
        if request.needsCurrent, !request.forbidsFetching, file.isMutable, !file.upstream.isEmpty {
            return await current(file, cached)
        }
        var isRefresh = request.wantsRenewal
        if let cached, !isRefresh, !request.forbidsFetching {
            isRefresh = await file.mayOfferUnavailableVersion(cached)
        }
        switch await names.answer(
            file, cached: cached, mayAsk: !request.forbidsFetching, isRefresh: isRefresh)
        {
        case .found(let content, let stale):
            if readsAhead, resource.kind == .mod {
                await readAheadRequirements(in: content, of: resource.module, request)
            }
            return .content(await stored(content), stale: stale)
        case .failed(let failure, let isKept):
            // The upstream may have lost the commit of a version whose other files are cached.
            if resource.kind == .info, resource.version != nil, file.verdict(of: failure) == .missing,
                let info = await file.completed(nil)
            {
                return .content(info, stale: nil)
            }
            return .failure(failed(failure, resource, admission, isKept: isKept))
        }
    }

    /// Answers a `CurrentLookup`, whose sender must be able to tell a refusal from an outage.
    private func current(_ file: RequestedFile, _ cached: NamedContent?) async -> Found {
        switch await names.currentAnswer(file, cached: cached) {
        case .found(let content, let stale): return .content(await stored(content), stale: stale)
        case .failed(let failure, _):
            let error = failed(failure, file.resource, file.admission)
            // A relayed 403 has the reason in its body.
            guard error.kind != .denied, let refusal = failure.explainedRefusal else {
                return .failure(error)
            }
            return .failure(GoProxyError(.denied, GoResponses.problem(403, refusal)))
        }
    }

    /// Replaces a large download by its stored copy, so that a slow client does not keep it in memory.
    private func stored(_ content: NamedContent) async -> NamedContent {
        guard content.object.size > MemoryBudget.smallInputSize,
            let cached = await coordinator.content(content.reference.name),
            cached.reference.digest == content.reference.digest
        else { return content }
        var stored = NamedContent(content.reference, cached.object)
        stored.source = content.source
        return stored
    }

    /// Finds a list or `@latest` restricted to the versions that the policy allows.
    func permittedVersions(
        _ resource: GoResource, _ request: Request, _ admission: Admission
    ) async -> Found {
        if let released = admission.listedVersions {
            return await releasedVersions(released, resource, request, admission)
        }
        let versions = PermittedVersions(policy: policy, module: resource.module)
        let found = await find(resource, request, admission)
        guard case .content(let content, let stale) = found else { return found }
        guard resource.kind == .list else {
            guard
                let newest = try? await content.object.parsed(
                    atMost: resource.limit, { ModuleFileValidator.version(in: $0) }),
                let reason = await versions.denial(of: newest)
            else { return found }
            return await permitted(versions, request, admission)
                ?? .failure(denied(reason, resource, request))
        }
        guard let list = try? await content.object.parsed(atMost: resource.limit, versions.among) else {
            return found
        }
        var reference = content.reference
        (reference.digest, reference.size) = (Digest(of: list), Int64(list.count))
        return .content(NamedContent(list, as: reference, from: content.source), stale: stale)
    }

    /// Finds the newest version that the policy allows. Returns nil if none is listed.
    private func permitted(
        _ versions: PermittedVersions, _ request: Request, _ admission: Admission
    ) async -> Found? {
        guard let all = try? GoResource(.list(versions.module)),
            case .content(let list, _) = await find(all, request, admission),
            let newest = try? await list.object.parsed(
                atMost: all.limit, { VersionList.newest(in: await versions.among($0) ?? $0) }),
            await versions.denial(of: newest) == nil,
            let info = try? ModuleFile(ModuleIdentity(path: versions.module, version: newest), .info)
        else { return nil }
        return await find(info.resource, request, admission)
    }

    func served(
        _ resource: GoResource, _ content: NamedContent, _ request: Request, _ admission: Admission,
        stale: Staleness? = nil
    ) -> Response {
        guard admission.includes(content.reference.access) else {
            return refusedPrivate(resource, request, admission).response
        }
        allowed(resource, request, origin: "store", digest: content.reference.h1)
        return GoResponses.response(resource, content, request: request, stale: stale)
            .given(to: admission, as: content.reference.access)
    }

    /// Records zip downloads in the audit log, because code enters a site as a zip.
    /// - Returns: the recorded event.
    @discardableResult
    func allowed(
        _ resource: GoResource, _ request: Request, origin: String, digest: String?
    ) -> AuditEvent? {
        guard resource.kind == .zip, request.method != .head || StoreUse.isRecorded else { return nil }
        let event = AuditEvent(
            .allow, resource.name.text, client: request.client, origin: origin, digest: digest)
        audit.record(event)
        return event
    }
}
