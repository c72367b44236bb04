import ChunkStore
import GoModule
import GoProxyCore
import Logging
import PeerExchange
import PullThrough
import Support
import Upstream

/// The dependencies needed to fetch and verify a module's files.
package struct ModuleSources: Sendable {
    package let upstreams: ModuleUpstreams
    package let pool: UpstreamPool
    package let check: SumCheck
    package let coordinator: FetchCoordinator
    /// Content that has not been verified against its checksum database yet.
    package let unverified: UnverifiedContent
    /// The freshness lifetimes of a list or `@latest`, and of a query result.
    package let freshFor: Duration
    package let queriesFreshFor: Duration
    /// The freshness lifetime of lists, `@latest` and query results from git.
    package let gitFreshFor: Duration
    /// The timeout for the start of an upstream's response, or nil for the general upstream timeout.
    package let responseTimeout: Duration?
    package let logger: Logger
    let readAheadLimit = ReadAheadLimit()
    let dependableLists = DependableLists()

    /// Returns what a failure implies about the file. A rate limit response implies nothing.
    package static func verdict(of failure: FetchFailure) -> NamePlan.Verdict {
        guard case .upstream(.refused(let refusal)) = failure else { return .none }
        if refusal.isNotFound { return .missing }
        if refusal.isDenialBySite { return .deniedBySite }
        if refusal.isRefusalOfAnonymous { return .refused }
        return refusal.status < 500 && refusal.status != 429 ? .rejected : .none
    }

    /// Returns whether a file is immutable and backed by more than other nodes: by a checksum database or by
    /// this node's own upstream.
    func isFinal(_ resource: GoResource, _ reference: Reference) -> Bool {
        resource.isImmutable
            && (reference.verified != .unverified || !reference.isFromPeers
                || check.hasDatabase(resource.module))
    }

    /// Returns whether the cached file can be served without querying the upstream.
    func isFresh(_ resource: GoResource, _ reference: Reference) -> Bool {
        resource.isImmutable
            ? isFinal(resource, reference)
            : coordinator.isFresh(reference, for: freshFor(resource)) && !isDown(for: resource.module)
    }

    /// Returns the freshness lifetime of a mutable resource.
    package func freshFor(_ resource: GoResource) -> Duration {
        // Developers request a commit right after pushing it, and checking a repository for changes is cheap.
        if upstreams.isFromGit(resource.module) { return gitFreshFor }
        return resource.kind == .info ? queriesFreshFor : freshFor
    }

    /// Returns how long the authoritative upstreams of a module have been down, or nil if any is still
    /// queried.
    func outage(for module: ModulePath) -> Duration? {
        var shortest = Duration.seconds(Int64.max)
        for upstream in authoritativeUpstreams(about: module) {
            guard let start = pool.health(of: upstream).outageStart else { return nil }
            shortest = min(shortest, pool.clock.now - start)
        }
        return shortest
    }

    /// Returns whether the latest evidence shows that the authoritative upstreams of a module are down.
    func isDown(for module: ModulePath) -> Bool {
        authoritativeUpstreams(about: module).allSatisfy { pool.health(of: $0).state.isFailing }
    }

    /// Probes the authoritative upstreams of a module, and returns whether any of them responds.
    func responds(about module: ModulePath) async -> Bool {
        await withTaskGroup(of: Bool.self) { [pool] group in
            for upstream in authoritativeUpstreams(about: module) {
                group.addTask { await pool.responds(upstream) }
            }
            defer { group.cancelAll() }
            return await group.contains(true)
        }
    }

    /// Presumes an upstream silent, until it answers a probe, whenever a neighbor reports that it is.
    func followNeighbors() {
        let known = upstreams.forPublic.list.upstreams + upstreams.forPrivate.list.upstreams
        coordinator.outages.observe(for: "go") { [pool] name in
            for upstream in known where upstream.name == name {
                pool.doubt(upstream, for: ZoneOutages.noticeDelay)
            }
        }
    }

    /// Returns the upstreams that may give the final response for a module: all up to and including the first
    /// that does not fall back on every error.
    func authoritativeUpstreams(about module: ModulePath) -> [Upstream] {
        let entries = upstreams.asked(for: module).list.entries
        let count = entries.firstIndex { !$0.fallsBackOnAnyError }.map { $0 + 1 } ?? entries.count
        return entries.prefix(count).map(\.upstream)
    }

    /// Returns whether a file reported by another node is private. A peer cannot make content public that
    /// this node would need credentials to fetch.
    package func isPrivate(_ access: Visibility, from origin: Origin) -> Bool {
        access == .private || upstreams.loginOrigins.contains(origin.text)
    }

    /// Returns how to request an immutable file from peers, or nil if no peer's copy would be accepted.
    ///
    /// Any peer may supply a file that a checksum database or a pin can verify. Otherwise only a trusted neighbor
    /// may, and this node pins the checksum of that copy.
    package func peerRequest(for resource: GoResource) async -> ContentRequest? {
        guard let peers = coordinator.peers, resource.isImmutable else { return nil }
        let subject = ContentRequest.Subject.reference(resource.name)
        if check.hasDatabase(resource.module) { return ContentRequest(subject) }
        if resource.identity != nil, await check.pins.holds(resource.name) { return ContentRequest(subject) }
        let isPrivate = check.isPrivate(resource.module)
        // The log of hosted content decides which versions of a hosted module exist.
        guard peers.hasTrustedNeighbor, peers.mayHavePrivate || !isPrivate,
            !upstreams.isHosted(resource.module), let file = ModuleFile(resource.name),
            await check.pins.forgottenSums(of: file.module).isEmpty
        else { return nil }
        return ContentRequest(subject, from: .trustedNeighbor(isPrivate: isPrivate))
    }
}
