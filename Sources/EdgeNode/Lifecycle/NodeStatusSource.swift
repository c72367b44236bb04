import ChunkStore
import ContainerdConfig
import GoGit
import HTTPFront
import HeadOfficeChart
import Hosting
import NodeCluster
import NodeConfig
import NodeHealth
import NodeLogging
import OCIClient
import Problems
import PullThrough
import Replication
import StatusReport
import StatusUI
import Support
import Synchronization
import Upstream
import Warming

/// Collects the node's status from its components.
final class NodeStatusSource: StatusSource {
    private let store: ChunkStore
    private let coordinator: FetchCoordinator
    private let health: HostedHealthMonitor
    private let hostedSpace: HostedSpace
    private let asked: Mutex<Upstreams>
    private let cluster: ClusterRuntime?
    private let fleet: FleetComponents
    private let output: LogOutput
    private let name: String?
    private let start = ContinuousClock.now
    private let counts = Mutex((evicted: 0, evictedBytes: Int64(0)))
    private let stopping = Mutex(false)
    private let standaloneReason = Mutex<String?>(nil)
    private let restarts = Mutex<RestartWatcher?>(nil)
    private let warming = Mutex<ScheduledWarming?>(nil)
    private let plainClients = Mutex<PlainClients?>(nil)
    private let certificateEnd = Mutex<Int?>(nil)

    /// The upstreams of the active configuration, which are contacted on cache misses.
    struct Upstreams: Sendable {
        let pool: UpstreamPool
        /// The module proxies and checksum databases.
        let ofModules: [Upstream]
        let registries: RegistryClient
        let ofRegistries: [Upstream]
        let parents: [Upstream]
        let git: GitModules?
        /// Returns the pushes that are queued for upstream registries.
        let pushes: @Sendable () -> [String: NodeStatus.Registry.Pushes]
        let checks: @Sendable () -> [NodeStatus.Check]
    }

    init(
        coordinator: FetchCoordinator, upstreams: Upstreams, cluster: ClusterRuntime? = nil,
        name: String? = nil, hosted: ReplicatedContent, health: HostedHealthMonitor,
        hostedSpace: HostedSpace,
        fleet: FleetComponents, metrics: Metrics, output: LogOutput
    ) {
        (self.name, self.health, self.fleet) = (name, health, fleet)
        (self.cluster, self.hostedSpace) = (cluster, hostedSpace)
        if let cluster {
            metrics.peers.set { cluster.peers }
            metrics.gossip.set { cluster.gossipCounts }
        }
        store = coordinator.store
        self.coordinator = coordinator
        asked = Mutex(upstreams)
        self.output = output
        let logger = output.logger("store")
        store.observe { [weak self, weak hosted] event in
            switch event {
            case .evicted(_, let size):
                self?.counts.withLock { $0 = ($0.evicted + 1, $0.evictedBytes + size) }
            case .damaged(let digest, let what, let names):
                metrics.damaged.add()
                guard let hosted, hosted.isOriginal(digest, names: names) else {
                    return logger.critical("\(Self.damage(to: names)) (\(digest): \(what))")
                }
                // Finding the affected tags reads the store, which an observer must not do.
                Task {
                    let consequence = await hosted.consequence(ofCorrupt: digest, names: names)
                    logger.critical(
                        "pushed content is corrupt on disk and is not served: \(consequence ?? "it has been deleted since"). Check dmesg; the disk may need to be replaced (\(digest): \(what))"
                    )
                }
            case .deduplicated: metrics.deduplicated.add()
            case .irreproducible(_, let reason): metrics.irreproducible.add(reason)
            case .alarm(let text): logger.critical("\(text)")
            case .published, .removed, .rehydrated, .packRewritten, .named, .unnamed, .offerChanged: break
            }
        }
    }

    /// Returns a message that names the cached images and modules affected by corrupt content, and the remedy.
    private static func damage(to names: [ReferenceName]) -> String {
        let owners = Set(
            names.map { name in
                // The content kind precedes the first slash, and a blob's digest follows the last @.
                let words = name.text.split(separator: "/", maxSplits: 1).last ?? ""
                return words.firstRange(of: "@sha").map { words[..<$0.lowerBound] } ?? words
            }
        ).sorted()
        let others = owners.count > 1 ? " and \(owners.count - 1) more" : ""
        return
            "content\(owners.first.map { " of \($0)\(others)" } ?? "") is corrupt on disk: it is not served, and is"
            + " fetched again on demand. Check dmesg; the disk may need to be replaced"
    }

    /// Reports the node as not ready from now on, so that load balancers stop sending requests to it.
    func stop() { stopping.withLock { $0 = true } }

    /// Records that this node is a cluster member but cannot take part in the cluster.
    func setStandalone(because reason: String) { standaloneReason.withLock { $0 = reason } }

    /// Sets the upstreams to report on.
    func follows(_ upstreams: Upstreams) { asked.withLock { $0 = upstreams } }

    /// Records the expiry of the served TLS certificate, in seconds since 1970.
    func showsCertificate(until end: Int) { certificateEnd.withLock { $0 = end } }

    /// Sets the warming schedule to report on.
    func follows(_ schedule: ScheduledWarming) { warming.withLock { $0 = schedule } }

    func follows(_ watcher: RestartWatcher) { restarts.withLock { $0 = watcher } }

    func follows(_ clients: PlainClients) { plainClients.withLock { $0 = clients } }

    func alarmsSeen(until time: String) { output.problems.acknowledge(until: time) }

    func status() async -> NodeStatus {
        async let survival = cluster?.survival()
        var status = await status(with: await health.report())
        status.survival = await survival
        return status
    }

    func readiness() async -> NodeStatus { await status(with: HostedHealthMonitor.Report()) }

    /// The parts of the status that are cheap to collect, however much is stored.
    func summary() async -> NodeStatus {
        var status = NodeStatus(
            version: Version.text, uptimeSeconds: Int((ContinuousClock.now - start) / .seconds(1)))
        status.name = name
        if stopping.withLock({ $0 }) { status.notReadyBecause = "the node is stopping" }
        do { status.store = try await storeStatus } catch {
            status.notReadyBecause = status.notReadyBecause ?? "cannot read the store: \(error)"
        }
        status.aloneBecause = standaloneReason.withLock { $0 }
        let snapshot = await output.problems.snapshot()
        status.activeProblems = snapshot.problems
        status.alarmDetails = snapshot.alarms.map(\.problem)
        status.alarms = snapshot.alarms.map(\.line)
        let checks = asked.withLock { $0 }.checks()
        let others = await [
            guaranteeCheck(), hostedSpace.check(), containerdCheck(), HeadOfficeReport.check(),
            restarts.withLock { $0 }?.membership.check,
        ].compactMap(\.self)
        if !checks.isEmpty || !others.isEmpty { status.checks = checks + others }
        let ofSite = snapshot.bySource.flatMap { source, problems in
            if case .site = source { problems.errors } else { [Problem]() }
        }
        let joinProblems = restarts.withLock { $0 }?.problems ?? []
        await fleet.complete(&status, joinProblems: joinProblems + ofSite.mostSevereFirst.map(\.description))
        return status
    }

    /// A shortfall is no problem by itself: it becomes one when a write is refused.
    private func guaranteeCheck() async -> NodeStatus.Check? {
        let size = store.configuration.guaranteedSize
        guard size > 0, let limit = try? await store.sizeLimit() else { return nil }
        let capacity = store.configuration.highWater * Double(store.configuration.capacity)
        let cause = capacity > 0 && limit >= Int64(capacity) ? "store.capacity" : "other data on the disk"
        let summary =
            limit >= size
            ? "\(ByteSize.rounded(size)) available"
            : "not met: \(cause) limits the store to \(ByteSize.rounded(limit)) of \(ByteSize.rounded(size))"
        return NodeStatus.Check(name: "guarantee", summary: summary, problem: nil)
    }

    /// Returns nil unless the node's pod configures containerd.
    private func containerdCheck() async -> NodeStatus.Check? {
        guard let path = ContainerdReport.path else { return nil }
        return try? await StateFile.onThread {
            let problem = ContainerdReport.currentProblem(in: path).map { "containerd: \($0)" }
            let state = problem?.hasPrefix("containerd: unknown") == true ? "unknown" : "not fully configured"
            let summary = problem == nil ? "configured to pull through edgenode" : state
            return NodeStatus.Check(name: "containerd", summary: summary, problem: problem)
        }
    }

    private func status(with hosting: HostedHealthMonitor.Report) async -> NodeStatus {
        var status = await summary()
        status.upstreams = upstreamStates
        do {
            status.registries = try await registryStates(hosting: hosting.registries)
        } catch {
            status.notReadyBecause = status.notReadyBecause ?? "cannot read the store: \(error)"
        }
        (status.modules, status.hosted) = (hosting.modules, hosting.hosted)
        status.inFlight = coordinator.underWay
        status.peers = cluster?.peers
        let certificates = [
            ("tls", certificateEnd.withLock { $0 }), ("cluster", cluster?.certificateEnd),
        ].compactMap { name, end in end.map { NodeStatus.Certificate(name: name, expires: $0) } }
        if !certificates.isEmpty { status.certificates = certificates }
        let plain = (plainClients.withLock { $0 }?.all ?? [:]).map { address, client in
            NodeStatus.HTTPClient(
                address: address, connections: client.open,
                lastSeenSeconds: client.open > 0
                    ? 0 : Int((ContinuousClock.now - client.lastSeen) / .seconds(1)))
        }
        if !plain.isEmpty {
            status.httpClients = plain.sorted {
                ($0.lastSeenSeconds, $0.address) < ($1.lastSeenSeconds, $1.address)
            }
        }
        status.warming = warming.withLock { $0 }?.status
        return status
    }

    /// - Throws: if the index cannot be read.
    var storeStatus: NodeStatus.Store {
        get async throws {
            var status = NodeStatus.Store()
            status.capacity = store.configuration.capacity
            status.notKeptBecause = store.refusal
            if let disk = await DiskAllowance.of(store.configuration.directory) {
                (status.diskBytes, status.diskFreeBytes) = (disk.total, disk.free)
            }
            (status.evictedObjects, status.evictedBytes) = counts.withLock { $0 }
            let totals = try await store.totals()
            status.bytes = totals.usedBytes
            status.objects = totals.objects
            status.references = totals.references
            return status
        }
    }

    /// The states of all parents and module upstreams, and of the registries and git servers that have been contacted.
    private var upstreamStates: [NodeStatus.Upstream] {
        let upstreams = asked.withLock { $0 }
        let health = upstreams.pool.health
        let asked = upstreams.ofRegistries.filter { upstream in
            health.contains { $0.upstream == upstream.name }
        }
        var listed: Set<String> = []
        let states = (upstreams.ofModules + asked + upstreams.parents).filter {
            listed.insert($0.name).inserted
        }.map { upstream in
            let known = health.first { $0.upstream == upstream.name }
            var state = NodeStatus.Upstream(
                name: upstream.name, url: "\(upstream.base)",
                isHealthy: known.map { $0.state == .up } ?? true,
                detail: Self.detail(of: known, now: .now), isParent: upstream.isParent ? true : nil)
            // A parent's state is known without any client request.
            if upstream.isParent, let outage = outage(ofParent: upstream), state.isHealthy {
                (state.isHealthy, state.detail) = (outage == nil, outage ?? "")
            }
            return state
        }
        return states
            + (upstreams.git?.servers ?? [:]).sorted { $0.key < $1.key }.map { server, failure in
                NodeStatus.Upstream(
                    name: "git \(server)", url: server, isHealthy: failure == nil, detail: failure ?? "")
            }
    }

    /// Returns why a parent is unreachable, `.some(nil)` if it is reachable, and nil if that is unknown.
    private func outage(ofParent parent: Upstream) -> String?? {
        guard parent.base.origin == .cluster else { return fleet.service.site.parentOutages[parent.name] }
        let isUp =
            cluster?.gossip.members.contains { $0.isParent && [.alive, .suspect].contains($0.state) } ?? false
        return .some(isUp ? nil : "no cluster member with cluster.parent set is reachable")
    }

    /// Returns the detail shown next to an upstream's state. Past errors are omitted. An old last response is
    /// mentioned, because the upstream may have gone down since.
    static func detail(of upstream: UpstreamPool.Health?, now: ContinuousClock.Instant) -> String {
        guard let upstream else { return "not asked yet" }
        guard upstream.state == .up else { return upstream.lastFailure ?? "" }
        guard let age = upstream.lastAnswer.map({ now - $0 }) else { return "no response yet" }
        return age >= .seconds(300) ? "last response \(Table.roughAge(seconds: age.components.seconds))" : ""
    }

    /// The states of the registries that have cached content, have reported a rate limit, or are not being
    /// contacted for a reason specific to them.
    private func registryStates(hosting: [String: NodeStatus.Registry.HostingStatus]) async throws
        -> [NodeStatus.Registry]
    {
        var cached = try await store.cachedImages()
        let pushes = asked.withLock { $0 }.pushes()
        var states: [NodeStatus.Registry] = asked.withLock { $0 }.registries.status.compactMap { known in
            var state = NodeStatus.Registry(
                name: known.registry.text, isAsked: known.isAsked, rateLimit: known.limit,
                rateLimitRemaining: known.remaining, resumesInSeconds: known.resumesIn,
                cached: cached.removeValue(forKey: known.registry.text) ?? CachedImageTotals())
            state.pushes = pushes[state.name]
            let isNews = !known.isAsked && !known.isParentUnreachable || known.remaining != nil
            return isNews || state.cached != CachedImageTotals() || state.pushes != nil ? state : nil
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
