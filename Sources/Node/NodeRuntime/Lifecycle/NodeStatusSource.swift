import ContentAdmin
import HTTPFront
import Logging
import NodeCluster
import NodeConfig
import NodeLogging
import Problems
import PullThrough
import StatusReport
import Support
import Synchronization
import Warming
import Workloads
import ZoneCopies

/// Collects the node's status from its components, and its problems from the registry.
package final class NodeStatusSource: StatusSource {
    /// How late a problem that only a probe can find is noticed if nobody reads the status.
    private static let probeInterval = Duration.seconds(30)

    package let store: StoreMonitor
    package let certificates: CertificateMonitor
    private let coordinator: FetchCoordinator
    private let host: (any ContentHost)?
    private let keeper: ImageKeeper
    private let isClientNode: Bool
    private let upstreams: Mutex<ActiveUpstreams>
    private let cluster: ClusterRuntime?
    private let survey: SiteSurvey?
    /// Replaces the survey on a client node.
    private let siteNode: Mutex<SiteNodeContents>
    private let parts: [any NodePart]
    private let site: (any SiteState)?
    private let registry: ProblemRegistry
    private let name: String?
    private let start = ContinuousClock.now
    private let isStopping = Watched(false)
    private let warming = Mutex<ScheduledWarming?>(nil)
    private let plainClients = Mutex<PlainClients?>(nil)

    init(_ serving: ServingComponents, parts: [any NodePart]) {
        let persistent = serving.persistent
        let output = persistent.output
        store = StoreMonitor(
            persistent.store, host: persistent.host, metrics: persistent.metrics,
            logger: output.logger("store"))
        certificates = CertificateMonitor(cluster: persistent.cluster, logger: output.logger("tls"))
        coordinator = persistent.coordinator
        host = persistent.host
        keeper = persistent.keeper
        isClientNode = serving.configuration.mode.isClientNode
        upstreams = Mutex(serving.upstreams)
        cluster = persistent.cluster
        survey = persistent.survey
        siteNode = Mutex(SiteNodeContents(serving.transport))
        survey?.setHeldBlobs { [pins = persistent.pins] in try await ZoneComponents.heldBlobs(pins) }
        self.parts = parts
        site = parts.lazy.compactMap(\.site).first
        registry = output.problems
        name = serving.configuration.node.shownName
        if let cluster {
            persistent.metrics.peers.set { cluster.peers }
            persistent.metrics.toOtherZones.set { cluster.bytesToOtherZones }
            persistent.metrics.gossip.set { cluster.gossipCounts }
        }
        output.logger("cluster").problems.watch(.node("shared keys")) { [weak cluster] in
            cluster?.sharedKeyProblems ?? []
        }
        // A stop is intended, so it is not logged as an error.
        var quiet = output.logger("node")
        quiet.logLevel = .critical
        quiet.problems.watch(.node("stop")) { [isStopping] in
            isStopping.value ? [Problem(.nodeStopping)] : []
        }
    }

    /// Reads the status periodically until the task is cancelled, so that problems get their start times and alarms.
    package func run() async {
        async let surveying: Void? = survey?.run()
        await PeriodicTask.run(every: Self.probeInterval, starting: .afterInterval) { _ = await summary() }
        await surveying
    }

    /// Reports the node as not ready from now on, so that load balancers stop sending requests to it.
    package func stop() { isStopping.update { $0 = true } }

    /// Sets the upstreams to report on.
    func follows(_ active: ActiveUpstreams) { upstreams.withLock { $0 = active } }

    func follows(_ site: SiteNodeContents) { siteNode.withLock { $0 = site } }

    /// Sets the warming schedule to report on.
    func follows(_ schedule: ScheduledWarming) { warming.withLock { $0 = schedule } }

    func follows(_ clients: PlainClients) { plainClients.withLock { $0 = clients } }

    package func alarmsSeen(until time: String) { registry.acknowledge(until: time) }

    package func status() async -> NodeStatus {
        async let survival = survey?.survival()
        var status = await ownStatus()
        status.survival = await survival
        return await addingProblems(to: status)
    }

    package func statusWithSite() async -> NodeStatus {
        async let own = ownStatus()
        var status: NodeStatus
        if let figures = await survey?.figures() {
            status = await own
            status.offline = figures.offline
            status.siteTraffic = figures.traffic
            status.survival = figures.survival
        } else {
            let figures = await siteNode.withLock { $0 }.figures()
            status = await own
            status.offline = figures.offline
            status.siteTraffic = figures.traffic
        }
        return await addingProblems(to: status)
    }

    private func ownStatus() async -> NodeStatus {
        await details(hosting: await host?.report() ?? HostedReport())
    }

    package func readiness() async -> NodeStatus {
        await addingProblems(to: details(hosting: HostedReport()))
    }

    /// The parts of the status that are cheap to collect, however much is stored.
    package func summary() async -> NodeStatus { await addingProblems(to: overview()) }

    /// This is the last step, because collecting the other parts can start or end a problem.
    private func addingProblems(to status: NodeStatus) async -> NodeStatus {
        var status = status
        let snapshot = await registry.snapshot()
        let derived = [ContainerdCheck.check(in: snapshot), MembershipWatcher.check(in: snapshot)]
        let checks = derived.compactMap(\.self)
        if !checks.isEmpty { status.checks = (status.checks ?? []) + checks }
        status.setProblems(from: snapshot)
        site?.addProblems(from: snapshot, to: &status)
        return status
    }

    private func overview() async -> NodeStatus {
        var status = NodeStatus(
            version: Version.text, uptimeSeconds: Int((ContinuousClock.now - start) / .seconds(1)))
        status.name = name
        status.store = await store.status() ?? NodeStatus.Store()
        var checks = upstreams.withLock { $0 }.checks()
        if let guarantee = await store.guaranteeCheck() { checks.append(guarantee) }
        if !checks.isEmpty { status.checks = checks }
        status.keep = keeper.status.value
        if isClientNode { status.isClientNode = true }
        for part in parts { await part.addStatus(to: &status) }
        return status
    }

    private func details(hosting: HostedReport) async -> NodeStatus {
        var status = await overview()
        let upstreams = upstreams.withLock { $0 }
        status.upstreams = upstreams.states(parentOutages: site?.parentOutages ?? [:], cluster: cluster)
        if let cached = await store.cachedImages() {
            status.registries = upstreams.registryStates(cached: cached, hosting: hosting.registries)
        }
        status.modules = hosting.modules
        status.hosted = hosting.hosted
        status.inFlight = coordinator.underWay
        status.peers = cluster?.peers
        status.certificates = certificates.status
        status.httpClients = httpClients
        status.warming = warming.withLock { $0 }?.status
        return status
    }

    /// The clients that use plain HTTP, latest first, or nil if there are none.
    private var httpClients: [NodeStatus.HTTPClient]? {
        guard let all = plainClients.withLock({ $0 })?.all, !all.isEmpty else { return nil }
        let clients = all.map { address, client in
            let idle = client.open > 0 ? Duration.zero : ContinuousClock.now - client.lastSeen
            return NodeStatus.HTTPClient(
                address: address, connections: client.open, lastSeenSeconds: Int(idle / .seconds(1)))
        }
        return clients.sorted { ($0.lastSeenSeconds, $0.address) < ($1.lastSeenSeconds, $1.address) }
    }
}
