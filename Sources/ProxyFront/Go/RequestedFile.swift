import Access
import ChunkStore
import GoModule
import GoProxyCore
import HTTPFront
import PeerExchange
import PullThrough
import Support
import Synchronization
import Upstream

/// A client's request for a small file of the module proxy protocol: a list, a query result, or a version's
/// `.info` or `.mod`.
struct RequestedFile: NamedResource {
    let resource: GoResource
    let admission: Admission
    let sources: ModuleSources
    let readAhead: ModuleReadAhead
    /// Stores a zip, if the client may download it.
    let fetchZip: @Sendable (GoResource, Admission) async -> Void
    /// Returns the client's admission to another module, or nil if it has no access.
    let admit: @Sendable (ModulePath) async -> Admission?
    /// Reserves memory for a large download until it is stored or the request ends.
    private let download = ReservationHolder()

    private var coordinator: FetchCoordinator { sources.coordinator }
    private var check: SumCheck { sources.check }
    private var upstreams: ModuleUpstreams.Asked { sources.upstreams.asked(for: resource.module) }

    var name: ReferenceName { resource.name }
    var upstream: String { upstreams.list.upstreams.first?.name ?? "" }

    var isUnreachable: Bool { sources.isDown(for: resource.module) }

    /// A shorter outage may be just a restart.
    var isLongUnreachable: Bool { outage.map { $0 > .seconds(2) } ?? false }

    private var servers: [Upstream] { sources.authoritativeUpstreams(about: resource.module) }
    var isSilent: Bool { sources.pool.areSilent(servers) }
    var lastRecovery: ContinuousClock.Instant? { sources.pool.lastRecovery(of: servers) }

    func waitForSilence(since start: ContinuousClock.Instant) async throws {
        try await sources.pool.waitForSilence(of: servers, since: start)
    }

    private var outage: Duration? { sources.outage(for: resource.module) }

    func lifetime(of cached: Reference) -> NamePlan.Lifetime {
        resource.isImmutable
            ? .unlimited(isVerified: sources.isFinal(resource, cached))
            // Listed versions may be unavailable while the upstream is unreachable.
            : .limited(freshFor: isUnreachable ? .zero : sources.freshFor(resource))
    }

    func requester() async -> UpstreamIdentity { .node }

    func verdict(of failure: FetchFailure) -> NamePlan.Verdict { ModuleSources.verdict(of: failure) }

    // MARK: fetching

    func fetch(
        as requester: UpstreamIdentity, over cached: NamedContent?
    ) async throws(FetchFailure) -> NamedContent {
        // The lookup may arrive in the same batch as the file.
        let early = await readAhead.take(name)
        let lookup = resource.identity.map { check.begin($0) }
        let given = early == nil ? await fromPeers(lookup) : nil
        if let given, given.reference.verified != .unverified { return given }
        do {
            // go also lists every parent path of a module, and waits for all responses although it needs only one.
            if resource.namesVersions, cached == nil, early == nil { try await failIfDown() }
            return try await fromUpstream(
                lookup, early: early, isCached: cached != nil)
        } catch {
            let failure = FetchFailure(error)
            // An unverified file from a peer is better than none.
            if let given, case .upstream = failure, verdict(of: failure) == .none { return given }
            throw failure
        }
    }

    /// Throws during a known outage, unless a probe shows that it has ended.
    private func failIfDown() async throws(UpstreamFailure) {
        // The request itself is the faster probe of an upstream that accepts no connections.
        let health = servers.map(sources.pool.health)
        guard isUnreachable, !health.allSatisfy(\.refusesConnections),
            await !sources.responds(about: resource.module)
        else { return }
        let cause = servers.first.flatMap { sources.pool.health(of: $0).failure?.cause.description }
        throw .backingOff(upstream: upstream, retryIn: .seconds(1), cause: cause)
    }

    /// - Parameter early: the upstream's response, if it was read ahead.
    private func fromUpstream(_ lookup: SumCheck.Pending?, early: ModuleDownload?, isCached: Bool)
        async throws
        -> NamedContent
    {
        let received =
            if let early { early } else {
                try await sources.download(
                    resource, limit: resource.limit, mayWait: !isCached && !resource.namesVersions,
                    isRevalidation: isCached)
            }
        let (answer, origin) = (received.response, received.origin)
        let (verified, sum) = try await verify(answer.bytes, from: origin, lookup)
        var content = content(
            answer.bytes, from: .upstream, origin, verified, sum, isPrivate: answer.metadata.authenticated)
        // An immutable file is never revalidated, and its validator would take memory for each cached name.
        if !resource.isImmutable {
            content.reference.validator = answer.metadata.validator ?? answer.metadata.lastModified
        }
        download.reservation.withLock { $0 = answer.reservation }
        return content
    }

    /// Fetches an immutable file from the nearest peer and verifies it like a file from the upstream.
    private func fromPeers(_ lookup: SumCheck.Pending?) async -> NamedContent? {
        guard let peers = coordinator.peers, let ask = await sources.peerRequest(for: resource),
            let file = await peers.whole(ask, limit: Int(resource.limit))
        else { return nil }
        if let rejectionReason = ModuleFileValidator.rejectionReason(to: file.bytes, as: resource) {
            peers.reject(ask, at: file.peer)
            await peers.sentBadData(file.peer, what: "\(name): \(rejectionReason)")
            return nil
        }
        do {
            let (verified, sum) = try await verify(file.bytes, from: file.peer.origin, lookup)
            return content(file, verified, sum)
        } catch {
            peers.reject(ask, at: file.peer)
            await peers.sentBadData(file.peer, what: "\(error)")
            return nil
        }
    }

    /// - Returns: the verification status of the file, and its checksum.
    private func verify(
        _ bytes: [UInt8], from origin: Origin, _ lookup: SumCheck.Pending?
    ) async throws -> (Verification, ModuleHash?) {
        guard let module = resource.identity, let lookup else { return (.notApplicable, nil) }
        let sum = ModuleHash.goMod(bytes)
        return (try await check.judge(lookup, resource, module, found: sum, origin: origin), sum)
    }

    private func content(_ file: PeerFile, _ verified: Verification, _ sum: ModuleHash?) -> NamedContent {
        content(
            file.bytes, from: .peer, file.peer.origin, verified, sum,
            isPrivate: sources.isPrivate(file.metadata.access, from: file.metadata.origin))
    }

    private func content(
        _ bytes: [UInt8], from source: Response.Source, _ origin: Origin, _ verified: Verification,
        _ sum: ModuleHash?, isPrivate: Bool
    ) -> NamedContent {
        let now = coordinator.clock.now
        let reference = Reference(
            name: name, digest: Digest(of: bytes), size: Int64(bytes.count), learned: now, checked: now,
            origin: origin, contentType: resource.contentType, verified: verified,
            access: isPrivate || check.isPrivate(resource.module) ? .private : .public, h1: sum?.description)
        return NamedContent(bytes, as: reference, from: source)
    }

    func stored(_ content: NamedContent, as requester: UpstreamIdentity?) {
        download.reservation.withLock { $0 = nil }
        if content.reference.verified == .unverified { sources.unverified.add(name) }
    }

    /// go needs a module's list or latest version even to install a given one, so the zone's zips stand in for a
    /// module that was imported, or that its upstream has deleted. A hosted module is deleted on purpose.
    func retained() async -> NamedContent? {
        let path = resource.module
        guard resource.kind != .mod, resource.kind != .zip, !sources.upstreams.isHostedAnywhere(path),
            var module = try? await CachedModule(
                path, in: coordinator, admits: { admission.includes($0.access) })
        else { return nil }
        module.add(await versions(atOthers: nil, without: module))
        guard !module.zips.isEmpty else { return nil }
        if resource.kind == .latest {
            // `@latest` is optional, so only a missing list shows that the module is gone.
            let refusals = PersistentNegativeCache(coordinator: coordinator, logger: sources.logger)
            guard let list = try? GoResource(.list(path)),
                await refusals.last(of: list.name, isPrivate: isPrivate) != nil
            else { return nil }
        }
        guard let bytes = await bytes(of: module, nil) else { return nil }
        return content(
            bytes, from: .local, .upstream(upstream), .notApplicable, nil,
            isPrivate: admission.includesPrivate)
    }

    // MARK: while the upstream is unreachable

    /// Completes or replaces the upstream's response from the module's cached files. An upstream that is only
    /// slow or rate-limited still has the versions that it last listed.
    func completed(_ cached: NamedContent?) async -> NamedContent? {
        guard resource.kind != .mod, resource.kind != .zip else { return cached }
        var module: CachedModule
        do {
            module = try await CachedModule(resource.module, in: coordinator) {
                admission.includes($0.access)
            }
        } catch {
            sources.logger.error("failed to list the cached versions of \(resource.module): \(error)")
            return cached
        }
        if isUnreachable, resource.namesVersions {
            module.add(await versions(atOthers: cached, without: module))
        }
        guard !module.isEmpty, let bytes = await bytes(of: module, cached) else { return cached }
        // The cached files may be private, and other clients must not see them.
        var made = content(
            bytes, from: .local, .upstream(upstream), .notApplicable, nil,
            isPrivate: admission.includesPrivate)
        if let cached { made.reference.checked = cached.reference.checked }
        return made
    }

    /// Returns the versions whose zip is available from peers, if the upstream or a trusted neighbor lists them.
    private func versions(atOthers cached: NamedContent?, without module: CachedModule) async
        -> [ModuleVersion]
    {
        guard let peers = coordinator.peers,
            let listing = try? GoResource(.list(resource.module))
        else { return [] }
        let list = resource.kind == .list ? cached : await coordinator.content(listing.name)
        // If the module's metadata is private, so are its zips.
        let isPrivate = [cached, list].contains { $0?.reference.access == .private }
        guard !isPrivate || peers.mayHavePrivate else { return [] }
        let size = list?.object.size ?? 0
        let reservation = await MemoryBudget.parsing.reserve(forInputOf: size)
        defer { reservation?.release() }
        var (named, stated): (Set<ModuleVersion>, Set<ModuleVersion>) = ([], [])
        if let list, admission.includes(list.reference.access),
            let bytes = try? await list.object.wholeBytes(atMost: listing.limit)
        {
            named.formUnion(VersionList.versions(in: bytes))
        }
        if resource.kind == .latest, let bytes = try? await cached?.object.wholeBytes(atMost: resource.limit),
            let version = ModuleFileValidator.version(in: bytes)
        {
            named.insert(version)
        }
        if let name = ModuleNames.cachedVersions(of: resource.module) {
            for file in await peers.contentsOfNeighbors(name, limit: Int(MemoryBudget.smallInputSize))
            where admission.includes(file.metadata.access) {
                stated.formUnion(VersionList.versions(in: file.bytes))
            }
        }
        var names: [ReferenceName: ModuleVersion] = [:]
        for version in named.subtracting(stated).subtracting(module.zips) {
            let identity = ModuleIdentity(path: resource.module, version: version)
            if let file = try? ModuleFile(identity, .zip) { names[file.name] = version }
        }
        let isVerifiable = check.hasDatabase(resource.module)
        let announced = names.isEmpty ? [] : await peers.cached(Array(names.keys), isVerifiable: isVerifiable)
        // A neighbor's own list is ahead of its inventory.
        return announced.compactMap { names[$0] } + stated.filter(resource.module.admits)
    }

    private func bytes(of module: CachedModule, _ cached: NamedContent?) async -> [UInt8]? {
        switch resource.kind {
        case .list where isUnreachable:
            let listed = await module.listed()
            // Keep the upstream's original response if it is still accurate.
            let isSame = try? await cached?.object.parsed(atMost: resource.limit) {
                Set(VersionList.versions(in: $0)) == Set(listed)
            }
            return isSame == true ? nil : VersionList.bytes(listed)
        case .list:
            let joined = try? await cached?.object.parsed(atMost: resource.limit) {
                VersionList.joined(last: $0, cached: module.zips)
            }
            return joined ?? VersionList.joined(last: nil, cached: module.zips) ?? []
        case .latest where isUnreachable || cached == nil:
            let last = try? await cached?.object.wholeBytes(atMost: resource.limit)
            if let last, let named = ModuleFileValidator.version(in: last), module.offers(named) {
                return nil
            }
            guard let newest = await module.latest() else { return nil }
            return await module.info(of: newest)
        case .info where cached == nil:
            if let version = resource.version {
                return module.holds(version) ? await module.info(of: version) : nil
            }
            guard let version = module.version(ofCommit: resource.query) else { return nil }
            return await module.info(of: version)
        case .latest, .info, .mod, .zip: return nil
        }
    }

    /// Returns a "not found" response if the cache shows that the module does not exist. To find a package,
    /// the go command requests every prefix of its path as a module and continues only on "not found". If the
    /// upstream listed no versions, none is available.
    func inferredNotFound() async -> UpstreamErrorResponse? {
        if resource.kind != .list, let list = try? GoResource(.list(resource.module)) {
            let refusals = PersistentNegativeCache(coordinator: coordinator, logger: sources.logger)
            // Any cached file is newer than that response, so the module has versions by now.
            if let refusal = await refusals.last(of: list.name, isPrivate: isPrivate),
                (try? await CachedModule(resource.module, in: coordinator) { _ in true })?.isEmpty ?? true
            {
                return refusal
            }
        }
        if let refusal = await enclosingModuleRefusal(asksPeers: false) { return refusal }
        guard coordinator.peers != nil else { return nil }
        return await enclosingModuleRefusal(asksPeers: true)
    }

    /// Returns "not found" if the requested path is a directory of a module with a shorter path.
    private func enclosingModuleRefusal(asksPeers: Bool) async -> UpstreamErrorResponse? {
        var parent = resource.module.text[...]
        while let slash = parent.lastIndex(of: "/") {
            parent = parent[..<slash]
            guard let path = try? ModulePath(String(parent)), let admission = await admit(path) else {
                continue
            }
            if asksPeers { await fetchZipOfPeers(path, admission) }
            guard
                let module = try? await CachedModule(
                    path, in: coordinator, admits: { admission.includes($0.access) })
            else { continue }
            let folder = resource.module.text[slash...].dropFirst()
            guard await module.hasFolder(folder, at: resource.version) else { continue }
            var refusal = UpstreamErrorResponse(
                upstream: upstream, status: 404, contentType: "text/plain; charset=utf-8",
                body: Array("not found: \(resource.module) is a directory of the module \(path)\n".utf8))
            refusal.authenticated = admission.includesPrivate || !admission.shares(.public)
            return refusal
        }
        return nil
    }

    /// Fetches the zip of an enclosing module that the client would use, if only peers have it.
    private func fetchZipOfPeers(_ path: ModulePath, _ admission: Admission) async {
        guard let peers = coordinator.peers, let latest = try? GoResource(.latest(path)),
            var module = try? await CachedModule(
                path, in: coordinator, admits: { admission.includes($0.access) })
        else { return }
        let own = module.zips
        var wanted = resource.version
        if wanted == nil {
            let query = RequestedFile(
                resource: latest, admission: admission, sources: sources, readAhead: readAhead,
                fetchZip: fetchZip, admit: admit)
            let others = await query.versions(atOthers: nil, without: module)
            module.add(others)
            wanted = await module.latest()
        }
        guard let version = wanted, !own.contains(version),
            let file = try? ModuleFile(ModuleIdentity(path: path, version: version), .zip)
        else { return }
        let available = await peers.cached([file.name], isVerifiable: check.hasDatabase(path))
        if !available.isEmpty { await fetchZip(file.resource, admission) }
    }

    var isMutable: Bool { !resource.isImmutable }
    var keepsRefusals: Bool { true }
    var isPrivate: Bool { check.isPrivate(resource.module) }
    var statedLimit: Int64? { resource.limit }
    var sharing: (([[UInt8]]) -> [UInt8]?)? {
        guard resource.kind == .list else { return nil }
        return { PeerLists.sharedLines($0) }
    }

    /// Does not pin a checksum, but rejects a file that contradicts a pin.
    func content(of statement: Reference, _ file: PeerFile) async -> NamedContent? {
        guard ModuleFileValidator.rejectionReason(to: file.bytes, as: resource) == nil else { return nil }
        var found = content(file, resource.identity == nil ? .notApplicable : .unverified, nil)
        if let module = resource.identity, !check.hasDatabase(module.path), await check.pins.holds(name) {
            guard
                let (verified, sum) = try? await verify(
                    file.bytes, from: file.peer.origin, check.begin(module))
            else { return nil }
            found = content(file, verified, sum)
        }
        if sources.isPrivate(statement.access, from: statement.origin) { found.reference.access = .private }
        return found
    }
}

private final class ReservationHolder: Sendable {
    let reservation = Mutex<MemoryBudget.Reservation?>(nil)
}
