import Bandwidth
import FleetModel
import FleetPlan
import Gossip
import Logging
import NodeEnvironment
import SiteClients
import Support
import Upstream

/// Writes this node's reports, and runs a session with each uplink.
actor Reporter {
    /// The outcome of the last report to an uplink.
    struct Contact: Sendable, Equatable {
        /// Nil if the uplink responded at all.
        var outage: String?
        /// Why an uplink that has the endpoint did not take the report.
        var refusal: String?
    }

    /// The uplinks to which a report has been sent, with any outcome.
    nonisolated let contacts = Watched<[Uplink: Contact]>([:])
    /// Counts the requests for an immediate report.
    nonisolated let requests = Watched(0)
    /// Counts the reports that an uplink has accepted.
    nonisolated let accepted = Watched(0)
    /// Counts the events after which a session checks whether it has to report.
    nonisolated let events = Watched(0)
    /// The parents, by URL, that keep this node online at their replicas, with the version of their configurations.
    nonisolated let replicating = Watched<[String: UInt64]>([:])
    nonisolated let neighborhood: Neighborhood
    nonisolated let diagnostics: SiteDiagnostics
    nonisolated let key: NodeKey
    nonisolated let clock: FleetClock
    nonisolated let library: RolloutLibrary
    nonisolated let agent: SiteAgent
    nonisolated let runs: RunLedger
    nonisolated let environment: Watched<FleetEnvironment>
    nonisolated let logger: Logger
    var rejections: [String: Rejection] = [:]
    private let table: Watched<FleetTable>
    private var sequence: UInt64
    private let process = UInt64.random(in: 0...UInt64.max)
    private let machine = LocalMachine.identity()
    private var measureHealth: @Sendable () async -> NodeReport.Health = { NodeReport.Health() }
    private var lastHealth: (value: NodeReport.Health, at: ContinuousClock.Instant)?
    private var hasReply = false
    private var profileOffer: (hash: [UInt8], at: ContinuousClock.Instant)?

    init(
        _ library: RolloutLibrary, agent: SiteAgent, runs: RunLedger, table: Watched<FleetTable>,
        _ environment: Watched<FleetEnvironment>, logger: Logger
    ) {
        key = environment.value.node.key
        clock = environment.value.clock
        sequence = UInt64(clamping: clock.milliseconds)
        neighborhood = Neighborhood(process: process, environment)
        diagnostics = SiteDiagnostics(environment, logger: logger)
        self.library = library
        self.agent = agent
        self.runs = runs
        self.table = table
        self.environment = environment
        self.logger = logger
    }

    var interval: Duration { environment.value.settings.interval }
    nonisolated var isRelay: Bool { !table.value.rows.isEmpty }

    /// Reports at once, and lets rejected lists be fetched again.
    func restart() {
        rejections = [:]
        requests.update { $0 += 1 }
        wake()
    }

    nonisolated func wake() { events.update { $0 += 1 } }

    nonisolated func waitForEvent(after seen: Int, within timeout: Duration) async {
        _ = try? await events.wait(within: timeout, clock: clock.monotonic) { $0 != seen }
    }

    /// Runs until the task is cancelled.
    func run(health: @escaping @Sendable () async -> NodeReport.Health) async {
        measureHealth = health
        async let neighbors: Void = neighborhood.run { self.wake() }
        async let progress: Void = followProgress()
        var sessions: [Uplink: Task<Void, Never>] = [:]
        await PeriodicTask.run(clock: clock.monotonic) {
            let uplinks = Uplink.all(in: environment.value)
            if uplinks.isEmpty { synchronizeClock(with: nil) }
            for (uplink, session) in sessions where !uplinks.contains(uplink) {
                session.cancel()
                await session.value
                sessions[uplink] = nil
                contacts.update { $0[uplink] = nil }
                guard case .parent(let parent) = uplink else { continue }
                await environment.value.node.namesAnnounced(by: parent, version: nil)
            }
            for uplink in uplinks where sessions[uplink] == nil {
                // As a client's traffic, reports would keep pausing the downloads that they report on.
                sessions[uplink] = Flow.$isPrefetch.withValue(true) { Task { await serve(uplink) } }
            }
            rejections = rejections.filter { $0.value.retry > clock.now }
            return min(interval, .seconds(2))
        }
        for session in sessions.values { session.cancel() }
        _ = await (neighbors, progress)
    }

    private nonisolated func serve(_ uplink: Uplink) async {
        async let _: Void = ReportForwarder(
            uplink: uplink, table: table, environment: environment, logger: logger
        )
        .run { contacts.value[uplink] == Contact() }
        var session = UplinkSession(uplink, reporter: self)
        await session.run()
    }

    private nonisolated func followProgress() async {
        while !Task.isCancelled {
            let seen = agent.progress.value.changes
            wake()
            _ = try? await agent.progress.wait { $0.changes != seen }
        }
    }

    // MARK: reports

    /// Why lists that were offered are not accepted, by name.
    var rejectionReasons: [String: String] { rejections.mapValues(\.reason) }

    /// The entries of this node's report.
    var entries: [String: NodeReport.Entry] {
        var entries = agent.progress.value.report(
            on: library.lists.value.values.map { ($0.rollout, $0.signer == key.id) },
            rejections: rejections.mapValues {
                NodeReport.Entry(serial: $0.serial, RolloutProgress(.failed, $0.reason))
            })
        let clients = environment.value.node.clients
        for name in entries.keys { entries[name]?.progress.clients = clients.clientCount(of: name) }
        return runs.adding(to: entries, lists: library.lists.value)
    }

    func health(maxAge: Duration = .zero) async -> NodeReport.Health {
        if let lastHealth, clock.now - lastHealth.at < maxAge { return lastHealth.value }
        let value = await measureHealth()
        lastHealth = (value, clock.now)
        return value
    }

    func nextReport(namesInUse: Set<String>?) async -> SignedReport {
        let (figures, current) = (await health(), environment.value)
        var report = NodeReport(name: current.name, site: current.site, interval: current.settings.interval)
        report.sections = ReportSections()
        report.settings = current.node.settingsReport.value
        // Only the head office's replies have the hash of a profile.
        report.isIndirect =
            current.siteKeys != nil && (!current.usesSiteLogin || hasReply && profileOffer == nil)
        sequence += 1
        report.sequence = sequence
        report.health = figures
        report.rollouts = entries
        report.idleRunners = Set(runs.runs.value.keys).subtracting(report.rollouts.keys)
        report.origin = origin(current)
        report.isRelay = isRelay
        report.namesInUse = namesInUse.map { NamesInUse($0) }
        return SignedReport(report, key: key)
    }

    private func origin(_ current: FleetEnvironment) -> ReportOrigin {
        var origin = ReportOrigin(time: clock.seconds, process: process)
        origin.machine = machine
        if current.profileHash != nil { origin.address = current.node.cluster?.advertisedAddress }
        origin.timeZone = current.timeZone ?? LocalMachine.timeZone
        return origin
    }

    // MARK: replies

    /// Takes the time, the sequence number and the profile's hash from a reply.
    func take(_ reply: SyncReply) {
        hasReply = true
        sequence = max(sequence, reply.sequence)
        accepted.update { $0 += 1 }
        synchronizeClock(with: reply.time)
        guard let hash = reply.profileHash, environment.value.profileHash != nil else { return }
        profileOffer = (hash, clock.now)
        environment.value.node.profileOffered(hash)
    }

    /// Confirms, once in each interval, that the last offer still holds. Without that, the node assumes an outage.
    func repeatProfileOffer() {
        guard let offer = profileOffer, clock.now - offer.at >= interval else { return }
        profileOffer?.at = clock.now
        environment.value.node.profileOffered(offer.hash)
    }

    nonisolated func record(_ contact: Contact, with uplink: Uplink) {
        contacts.update { $0[uplink] = contact }
        synchronizeClock(with: nil)
    }

    private nonisolated func synchronizeClock(with time: Int64?) {
        if clock.synchronize(with: time) { agent.wake() }
    }
}
