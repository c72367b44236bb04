import ClientJoin
import GoGit
import NodeCluster
import OCIClient
import ProxyFront
import StatusReport
import StatusUI
import Support
import Upstream

/// The upstreams of the active configuration, which are contacted on cache misses, and their states.
package struct ActiveUpstreams: Sendable {
    package let pool: UpstreamPool
    /// The module proxies and checksum databases.
    let ofModules: [Upstream]
    package let registries: RegistryClient
    let ofRegistries: [Upstream]
    package let parents: [Upstream]
    package let siteNodes: SiteNodes?
    package let git: GitModules?
    let bypasses: BypassMonitor
    /// Returns the pushes that are queued for upstream registries.
    package let pushes: @Sendable () -> [String: NodeStatus.Registry.Pushes]
    package let checks: @Sendable () -> [NodeStatus.Check]
    package let metrics: UpstreamMetricsFamily

    /// Whether evicted content might be impossible to fetch again, because an upstream's last request has failed.
    var mayLoseContent: Bool {
        let all = pool.health.map(\.health)
        // An upstream that has never answered, while others have, is blocked here and has supplied nothing.
        let answered = all.filter { $0.lastAnswer != nil }
        // A failed upstream may never be asked again.
        let hourAgo = pool.clock.now - .seconds(3600)
        return (answered.isEmpty ? all : answered).contains { $0.hasFailed(since: hourAgo) }
    }

    /// Returns whether the link to a parent is down now, or connections to an upstream have just failed.
    /// - Parameter parentOutages: as for `states`.
    package func hasOutage(parentOutages: [String: String?], cluster: ClusterRuntime?) -> Bool {
        let minuteAgo = pool.clock.now - .seconds(60)
        if case .unreachable? = siteNodes?.selection.value.status { return true }
        let lacksParent = parents.contains { parent in
            parent.base.origin == .cluster
                ? Self.outage(of: cluster) != nil : parentOutages[parent.name, default: nil] != nil
        }
        return lacksParent || pool.health.contains { $0.health.wasUnreachable(since: minuteAgo) }
    }

    /// Returns the states of all parents and module upstreams, and of the registries and Git servers that have been
    /// contacted.
    /// - Parameter parentOutages: by a parent's name, why the last report to it failed, or nil if it succeeded.
    package func states(parentOutages: [String: String?], cluster: ClusterRuntime?) -> [NodeStatus.Upstream] {
        let health = pool.health
        let contacted = ofRegistries.filter { upstream in health.contains { $0.upstream == upstream.name } }
        let downloadFailures = bypasses.downloadFailures
        var listed: Set<String> = []
        let upstreams = (ofModules + contacted + parents).filter { listed.insert($0.name).inserted }
        let states = upstreams.map { upstream in
            if upstream.base.origin == .site, let siteNodes {
                return Self.state(of: siteNodes.selection.value)
            }
            let known = health.first { $0.upstream == upstream.name }?.health
            var state = NodeStatus.Upstream(
                name: upstream.name, url: "\(upstream.base)",
                isHealthy: known?.state.isFailing != true,
                detail: Self.detail(of: known, now: pool.clock.now), isParent: upstream.isParent ? true : nil)
            if state.isHealthy, let cause = downloadFailures[upstream.name] {
                state.isHealthy = false
                state.detail = cause
            }
            guard upstream.isParent, state.isHealthy else { return state }
            // A parent's state is known without any client request.
            let isInCluster = upstream.base.origin == .cluster
            if let outage = isInCluster ? .some(Self.outage(of: cluster)) : parentOutages[upstream.name] {
                state.isHealthy = outage == nil
                state.detail = outage ?? ""
            }
            return state
        }
        let gitServers = (git?.servers ?? [:]).sorted { $0.key < $1.key }
        return states + gitServers.map { NodeStatus.Upstream(gitServer: $0.key, failure: $0.value) }
    }

    /// Returns the state of a client node's parent, whose URL is that of the node in use, or else the last known one.
    private static func state(of selection: SiteNodeSelection) -> NodeStatus.Upstream {
        let site = selection.enrollment?.profile.site ?? "unknown site"
        var state = NodeStatus.Upstream(
            name: site, url: selection.addresses.first.map { "https://\($0)/" } ?? site, isHealthy: false,
            isParent: true)
        switch selection.status {
        case .connected: state.isHealthy = true
        case .unknown: state.detail = "looking for a node of \(site)"
        case .unreachable: state.detail = "no node of \(site) answers"
        case .removed: state.detail = "this machine was removed from \(site)"
        }
        return state
    }

    /// Returns nil if a parent in the cluster is reachable.
    private static func outage(of cluster: ClusterRuntime?) -> String? {
        let members = cluster?.gossip.members ?? []
        let isUp = members.contains { $0.isParent && [.alive, .suspect].contains($0.state) }
        return isUp ? nil : "no cluster member with cluster.parent set is reachable"
    }

    /// Returns the detail shown next to an upstream's state. Past errors are omitted. An old last response is
    /// mentioned, because the upstream may have gone down since.
    package static func detail(of upstream: UpstreamHealth?, now: ContinuousClock.Instant) -> String {
        guard let upstream else { return "not asked yet" }
        if let trouble = upstream.trouble { return trouble }
        guard let age = upstream.lastAnswer.map({ now - $0 }) else { return "no response yet" }
        return age >= .seconds(300) ? "last response \(Table.roughAge(seconds: age.components.seconds))" : ""
    }

    /// Returns the states of the registries that have cached content, have reported a rate limit, or are not being
    /// contacted for a reason specific to them.
    func registryStates(
        cached: [String: CachedImageTotals], hosting: [String: NodeStatus.Registry.HostingStatus]
    ) -> [NodeStatus.Registry] {
        var cached = cached
        let pushes = pushes()
        var states: [NodeStatus.Registry] = registries.status.compactMap { known in
            var state = NodeStatus.Registry(
                name: known.registry.text, isAsked: known.isAsked, rateLimit: known.limit,
                rateLimitRemaining: known.remaining, resumesInSeconds: known.resumesIn,
                cached: cached.removeValue(forKey: known.registry.text) ?? CachedImageTotals())
            state.pushes = pushes[state.name]
            let isPaused = !known.isAsked && !known.isParentUnreachable
            let hasContent = state.cached != CachedImageTotals() || state.pushes != nil
            return isPaused || known.remaining != nil || hasContent ? state : nil
        }
        for (name, metadata) in hosting {
            var state = NodeStatus.Registry(
                name: name, isAsked: false,
                cached: cached.removeValue(forKey: name) ?? CachedImageTotals())
            state.hosting = metadata
            states.append(state)
        }
        // Content can still be cached after its registry was removed from the configuration.
        states += cached.map { NodeStatus.Registry(name: $0.key, isAsked: false, cached: $0.value) }
        return states.sorted { $0.name < $1.name }
    }
}
