import FleetModel
import FleetSite
import Gossip
import NodeTrust
import Support
import Synchronization

/// The sessions of the nodes that poll this one. A poll keeps its node online, and ends when there is news for it.
final class PollSessions: Sendable {
    /// One long poll.
    struct Poll: Sendable {
        let timing: PollRequest.Timing
        fileprivate let start: ContinuousClock.Instant
        fileprivate let session: Session
        fileprivate let sessions: PollSessions

        var node: NodeID { session.node }

        /// Waits until a heartbeat is due, and returns the result if the poll ends with it or before it.
        func result(afterHeartbeat number: Int) async -> PollResult? {
            // Waking threads costs more than a heartbeat, so those of all polls are due together, at most 1% early.
            let tick = max(timing.heartbeat / 100, .microseconds(1))
            let ticks = (start + timing.heartbeat * number - sessions.epoch) / tick
            let due = sessions.epoch + tick * Int(ticks)
            if let result = try? await session.end.value(until: due, clock: sessions.clock.monotonic) {
                return result
            }
            if Task.isCancelled { return .unknown }
            return number < timing.count ? nil : sessions.renew(session)
        }
    }

    fileprivate struct Session: Sendable {
        let node: NodeID
        let report: NodeReport
        let state: UInt64
        let isRenewable: Bool
        var isOfClientNode = false
        let end = OneShot<PollResult>()
        var profile: (hash: [UInt8]?, version: Int)
        /// Nil during a poll.
        var ticket: [UInt8]?
        var timing: PollRequest.Timing?
        var neighbors: [UInt32] = []
    }

    private struct State {
        var sessions: [NodeID: Session] = [:]
        var tickets: [[UInt8]: NodeID] = [:]
        /// By site: how often its nodes have been asked to report again.
        var resets: [String: Int] = [:]
        var isStopping = false

        mutating func set(_ session: Session?, for node: NodeID) {
            if let ticket = sessions[node]?.ticket { tickets[ticket] = nil }
            sessions[node] = session
            if let ticket = session?.ticket { tickets[ticket] = node }
        }
    }

    private let site: SiteService
    private let table: Watched<FleetTable>
    private let office: Watched<HeadOffice>
    private let replicator: FleetReplicator
    private let epoch: ContinuousClock.Instant
    private let state = Mutex(State())

    init(
        site: SiteService, table: Watched<FleetTable>, office: Watched<HeadOffice>,
        replicator: FleetReplicator
    ) {
        self.site = site
        self.table = table
        self.office = office
        self.replicator = replicator
        epoch = site.environment.value.clock.now
    }

    var snapshot: SiteSnapshot { SiteSnapshot(site: site, office: office.value, replicator: replicator) }
    var clientSessionState: ClientSessionState { ClientSessionState(site: site, replicator: replicator) }
    private var clock: FleetClock { site.environment.value.clock }

    /// Starts a session for a report that has just been recorded, in place of the node's last one.
    func open(for signed: SignedReport, profileHash: [UInt8]?, neighbors: [UInt32], in snapshot: SiteSnapshot)
        -> PollSession
    {
        let ticket = Blake2b.random(PollRequest.ticketLength)
        var report = signed.report
        report.rollouts = [:]
        report.namesInUse = nil
        let session = Session(
            node: signed.node, report: report,
            state: snapshot.state(
                for: report, of: signed.node, profileHash: profileHash, resets: resets(of: signed.node)),
            isRenewable: snapshot.version.isRenewable, profile: (profileHash, snapshot.version.profiles),
            ticket: ticket)
        replace(with: session)
        _ = markSeen(neighbors, of: signed.node)
        var offer = PollSession(
            ticket: ticket, state: session.state, configuration: snapshot.version.configuration)
        offer.isRenewable = session.isRenewable
        offer.isReplicated = snapshot.version.isReplicated
        return offer
    }

    /// Starts a session for a client node's report that has just been recorded.
    /// - Parameter state: `clientSessionState` from before the reply was composed.
    func open(for signed: SignedClientReport, state: ClientSessionState) -> PollSession {
        let ticket = Blake2b.random(PollRequest.ticketLength)
        var report = signed.report
        report.rollouts = [:]
        let session = Session(
            node: signed.node, report: report, state: state.hash, isRenewable: true, isOfClientNode: true,
            profile: (nil, 0), ticket: ticket)
        replace(with: session)
        return PollSession(ticket: ticket, state: state.hash, configuration: state.configuration)
    }

    private func replace(with session: Session) {
        state.withLock { state in
            state.sessions[session.node]?.end.fulfil(.unknown)
            state.set(session, for: session.node)
        }
    }

    /// Redeems a ticket. Returns nil if it is not valid.
    func begin(_ request: PollRequest) async -> Poll? {
        let session: Session? = state.withLock { state in
            guard !state.isStopping, let node = state.tickets[request.ticket],
                var session = state.sessions[node]
            else { return nil }
            session.ticket = nil
            session.timing = request.timing ?? session.timing
            session.neighbors = request.neighbors ?? session.neighbors
            state.set(session, for: node)
            return session
        }
        guard let session, let timing = session.timing else { return nil }
        if session.isOfClientNode {
            if session.state != clientSessionState.hash { session.end.fulfil(.report) }
            site.clientNodes.table.update { [now = clock.milliseconds] in $0.markSeen(session.node, at: now) }
        } else if await check(session, in: snapshot) {
            table.update { [now = clock.milliseconds] in $0.markSeen(session.node, at: now) }
            // The neighbors learn from the site's new state that they have to report.
            if !markSeen(session.neighbors, of: session.node), let name = siteRecord(of: session.node)?.name {
                resetState(ofSite: name)
                session.end.fulfil(.report)
            }
        }
        return Poll(timing: timing, start: clock.now, session: session, sessions: self)
    }

    private func renew(_ session: Session) -> PollResult {
        guard session.isRenewable else { return .report }
        let ticket = Blake2b.random(PollRequest.ticketLength)
        return state.withLock { state in
            guard var current = state.sessions[session.node], current.end === session.end else {
                return .unknown
            }
            current.ticket = ticket
            state.set(current, for: session.node)
            return .unchanged(ticket: ticket)
        }
    }

    // MARK: neighbors

    private func siteRecord(of node: NodeID) -> SiteRecord? {
        site.environment.value.inventory.site(ofNode: "\(node)")
    }

    private func resets(of node: NodeID) -> Int {
        siteRecord(of: node).flatMap { record in state.withLock { $0.resets[record.name] } } ?? 0
    }

    /// Keeps the nodes of an enrolled site online that one of them polls for.
    /// - Returns: false if a process is not the one whose report the table has.
    private func markSeen(_ processes: [UInt32], of speaker: NodeID) -> Bool {
        guard !processes.isEmpty, let record = siteRecord(of: speaker) else { return true }
        let nodes = record.nodes.compactMap { try? NodeID(parsing: $0.key) }
        let now = clock.milliseconds
        return table.update { table in
            var unknown = Set(processes)
            for node in nodes {
                guard let process = table.rows[node]?.signed.report.origin?.process,
                    unknown.remove(UInt32(truncatingIfNeeded: process)) != nil
                else { continue }
                table.markSeen(node, at: now)
            }
            return unknown.isEmpty
        }
    }

    // MARK: news

    /// Makes the nodes that poll report again. Their state stays, so the neighbors that they poll for do not.
    func endPolls(of nodes: [NodeID]) {
        state.withLock { state in for node in nodes { state.sessions[node]?.end.fulfil(.report) } }
    }

    /// Changes the state of a site, so that the neighbors of a node whose poll ends report too.
    func resetState(ofSite name: String) { state.withLock { $0.resets[name, default: 0] += 1 } }

    /// Ends a session if there is news for its node, or if the node's report no longer counts.
    /// - Returns: whether the session continues.
    @discardableResult
    private func check(_ session: Session, in snapshot: SiteSnapshot) async -> Bool {
        let (node, report) = (session.node, session.report)
        var profile = session.profile
        if profile.version != snapshot.version.profiles {
            let hash = await office.value.enrollment.checkIn(node, report: report, address: nil)
            profile = (hash, snapshot.version.profiles)
            state.withLock {
                if $0.sessions[node]?.end === session.end { $0.sessions[node]?.profile = profile }
            }
        }
        let row = table.value.rows[node]
        let verdict = snapshot.environment.reportPolicy.verdict(
            on: "\(node)", claiming: report.site.name, isInTable: true, hasLogin: false)
        let current = snapshot.state(
            for: report, of: node, profileHash: profile.hash, resets: resets(of: node))
        guard let row, row.signed.report.origin?.process == report.origin?.process, verdict == .accepted,
            current == session.state, session.end.current == nil
        else {
            session.end.fulfil(.report)
            if row == nil {
                state.withLock { if $0.sessions[node]?.end === session.end { $0.set(nil, for: node) } }
            }
            return false
        }
        return true
    }

    /// Ends the sessions of client nodes if there is news for them. Each of these nodes then opens a new one.
    private func checkClientNodes() {
        // Saves a head office the pass over its sites.
        guard site.clientNodes.table.value.revision > 0 else { return }
        let sessions = state.withLock { $0.sessions.values.filter(\.isOfClientNode) }
        guard !sessions.isEmpty else { return }
        let current = clientSessionState.hash
        let rows = site.clientNodes.table.value.rows
        for session in sessions where session.state != current || rows[session.node] == nil {
            session.end.fulfil(.report)
            state.withLock { state in
                // A valid ticket stays, so that its poll is told to report and does not count as refused.
                guard let kept = state.sessions[session.node], kept.end === session.end,
                    kept.ticket == nil || rows[session.node] == nil
                else { return }
                state.set(nil, for: session.node)
            }
        }
    }

    /// Checks all sessions after each change, until the task is cancelled.
    func run() async {
        var checked: (lists: [String: UInt64], version: SiteSnapshot.Version, count: Int)?
        var offset = clock.offset
        while !Task.isCancelled {
            // Sites open their windows by this node's clock.
            if abs(exchange(&offset, with: clock.offset) - offset) > 60 { replicator.changeConfiguration() }
            let (current, start, count) = (snapshot, clock.now, table.value.rows.count)
            let lists = Dictionary(current.rollouts.map { ($0.name, $0.serial) }) { $1 }
            if lists != checked?.lists || current.version != checked?.version || count < checked?.count ?? 0 {
                for session in state.withLock({ Array($0.sessions.values) }) where !session.isOfClientNode {
                    await check(session, in: current)
                }
            }
            checkClientNodes()
            checked = (lists, current.version, count)
            // While thousands of sites enroll, the checks take a fifth of the time at most.
            let regular = PeriodicTask.timeout(.milliseconds(500), clock: clock.monotonic)
            let pause = max(regular, (clock.now - start) * 4)
            _ = try? await site.library.lists.wait(within: pause, clock: clock.monotonic) {
                $0.mapValues(\.rollout.serial) != lists
            }
        }
        let sessions = state.withLock { state in
            state.isStopping = true
            return state.sessions
        }
        for session in sessions.values { session.end.fulfil(.unknown) }
    }
}
