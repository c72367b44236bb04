import FleetModel
import FleetPlan
import Gossip
import Logging
import NodeEnvironment
import SiteClients
import Support
import Synchronization

/// Writes this node's reports, and stores what the replies bring. `LinkPlan` decides when they are sent.
final class Reporter: Sendable {
    let link: LinkChannel
    let neighborhood: Neighborhood
    let neighbors: NeighborService
    let diagnostics: SiteDiagnostics
    let key: NodeKey
    let clock: FleetClock
    let library: RolloutLibrary
    let agent: SiteAgent
    let runs: RunLedger
    let clientNodes: Watched<ClientNodeTable>
    let voucher: ClientNodeVoucher
    let environment: Watched<FleetEnvironment>
    let logger: Logger
    /// Whether this node has passed a sealed request on.
    let hasRelayed = Atomic(false)
    private let table: Watched<FleetTable>
    private let sequence: Mutex<UInt64>
    private let process = UInt64.random(in: 0...UInt64.max)
    private let machine = LocalMachine.identity()

    init(
        _ library: RolloutLibrary, agent: SiteAgent, runs: RunLedger, table: Watched<FleetTable>,
        clientNodes: Watched<ClientNodeTable>, _ environment: Watched<FleetEnvironment>, logger: Logger
    ) {
        link = environment.value.node.linkChannel
        key = environment.value.node.key
        clock = environment.value.clock
        sequence = Mutex(UInt64(clamping: clock.milliseconds))
        neighborhood = Neighborhood(process: process, environment)
        neighbors = NeighborService(
            library: library, records: runs.records, agent: agent, environment, logger: logger)
        diagnostics = SiteDiagnostics(environment, logger: logger)
        voucher = ClientNodeVoucher(clientNodes, environment)
        self.library = library
        self.agent = agent
        self.runs = runs
        self.table = table
        self.clientNodes = clientNodes
        self.environment = environment
        self.logger = logger
    }

    /// Whether other sites are behind this node, which then needs the lists of all rollouts.
    var isRelay: Bool { !table.value.rows.isEmpty || hasRelayed.load(ordering: .relaxed) }

    /// Whether an uplink has accepted the last report.
    var isConnected: Bool { link.status.value.contacts.values.contains(.accepted) }

    // MARK: reports

    /// The entries of this node's report.
    var entries: [String: NodeReport.Entry] {
        if let follower = runs.follower {
            return runs.adding(
                to: follower.rollouts.value.entries(runners: Set(runs.runs.value.keys)), lists: [:])
        }
        var entries = agent.progress.value.report(
            on: library.lists.value.values.map { ($0.rollout, $0.signer == key.id) },
            rejections: link.status.value.rejections.mapValues {
                NodeReport.Entry(serial: $0.serial, RolloutProgress(.failed, $0.reason))
            })
        let clients = environment.value.node.clients
        let installed = runs.records.records.value
        let kept = neighbors.exchange.snapshot.value.kept.values
        for name in entries.keys {
            entries[name]?.progress.clients = clients.clientCount(of: name)
            guard let own = installed[name], own.isTargeted else { continue }
            entries[name]?.record = own.report(to: kept.compactMap { $0[name] })
        }
        return runs.adding(to: entries, lists: library.lists.value)
    }

    func nextReport(
        health: NodeReport.Health, namesInUse: Set<String>?, clientNodes: ClientListSummary?,
        lacksProfileHash: Bool
    ) -> SignedReport {
        var report = compose(health: health, namesInUse: namesInUse, lacksProfileHash: lacksProfileHash)
        report.clientNodes = clientNodes
        report.platforms = environment.value.sitePlatforms.platforms.sorted()
        // An entry shows a present success, so an idle site sends no more bytes for it.
        report.lastRuns = lastRuns.filter { report.rollouts[$0.key]?.progress.run?.state != .succeeded }
        return SignedReport(report, key: key)
    }

    func nextClientReport(health: NodeReport.Health) -> SignedClientReport {
        var report = compose(health: health, namesInUse: nil, lacksProfileHash: false)
        report.lastRuns = lastRuns
        return SignedClientReport(report, key: key)
    }

    private var lastRuns: [String: Int] { runs.runs.value.compactMapValues(\.lastSuccess) }

    private func compose(health: NodeReport.Health, namesInUse: Set<String>?, lacksProfileHash: Bool)
        -> NodeReport
    {
        let current = environment.value
        var report = NodeReport(name: current.name, site: current.site, interval: current.settings.interval)
        report.sections = ReportSections()
        report.settings = link.status.value.settings
        report.isIndirect = current.siteKeys != nil && (lacksProfileHash || current.profile == nil)
        report.health = health
        report.namesInUse = namesInUse.map { NamesInUse($0) }
        report.origin = origin(current)
        if current.siteKeys != nil { report.clientListener = current.node.clientListener }
        report.isRelay = isRelay
        // A report with a higher number must not have older entries.
        sequence.withLock { sequence in
            sequence += 1
            report.sequence = sequence
            report.rollouts = entries
        }
        report.idleRunners = Set(runs.runs.value.keys).subtracting(report.rollouts.keys)
        return report
    }

    private func origin(_ current: FleetEnvironment) -> ReportOrigin {
        var origin = ReportOrigin(time: clock.seconds, process: process)
        origin.machine = machine
        if current.profileHash != nil { origin.address = current.node.cluster?.advertisedAddress }
        origin.timeZone = current.timeZone ?? LocalMachine.timeZone
        return origin
    }

    /// Passes the reports of other nodes on while the uplink accepts this node's own, until the task is cancelled.
    func forwardReports(to uplink: Uplink) async {
        let forwarder = ReportForwarder(
            uplink: uplink, table: table, environment: environment, logger: logger)
        await forwarder.run { link.status.value.contacts[uplink] == .accepted }
    }

    // MARK: replies

    /// Takes the sequence number, the time, the site's records and the diagnostic requests from a reply.
    func take(_ reply: SyncReply, from uplink: Uplink) {
        sequence.withLock { $0 = max($0, reply.sequence) }
        synchronizeClock(with: reply.time)
        neighbors.exchange.take(reply.records, from: uplink)
        diagnostics.take(reply.diagnostics, from: uplink)
    }

    func synchronizeClock(with time: Int64?) {
        if clock.synchronize(with: time) { agent.wake() }
    }

    /// Accepts a list from any source if its signer is trusted and it is the newest.
    @discardableResult
    func accept(_ signed: SignedRollout) async throws -> Bool {
        let current = environment.value
        guard signed.signer == key.id || current.trusts(signed.signer) else {
            let alternative =
                current.node.cluster == nil ? "" : ", or grant the signer the cluster role rollout"
            throw RolloutLibrary.Refusal(
                description:
                    "the signer is not trusted: set fleet.trusted_keys = [\"\(signed.signer)\"] on this node"
                    + alternative, untrustedSigner: signed.signer)
        }
        return try await library.add(signed)
    }
}
