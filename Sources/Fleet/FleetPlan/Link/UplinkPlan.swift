import FleetModel
import Problems

/// The cycle of one uplink: report, act on the reply, and wait until there is a reason to report again.
///
/// `take` moves on when an operation has ended, and `advance` when the time or the view calls for it.
struct UplinkPlan: Sendable {
    /// What the other parts of `LinkPlan` contribute to a step.
    struct Context: Sendable {
        let health: HealthSchedule.Measurement?
        let savedProfileHash: [UInt8]?
        let lacksProfileHash: Bool
        /// Whether the node has sealed routes to its head office, and none of them works.
        var lacksSealedRoute = false
        /// The configuration of an earlier parent that keeps this node online at its replicas.
        var earlierReplica: UInt64?
    }

    private enum State: Sendable {
        case due
        case retrying(at: ContinuousClock.Instant)
        case reporting(ReportRequest)
        case returningLists([String])
        case awaitingProfile(until: ContinuousClock.Instant)
        case fetchingLists
        case fetchingNames
        /// The reply has been acted on, and no wait is chosen yet.
        case informed(hasPaused: Bool)
        /// An urgent change ends the wait at once.
        case waiting(Wait, until: ContinuousClock.Instant)
        case polling(Poll)
        /// A wait or a poll has ended. Another follows unless the next measurement shows that a report is due.
        case reviewing(Wait, since: ContinuousClock.Instant)
        /// Another node of the head office stands in. Only a rare report shows that this one is reachable.
        case standingBy(configuration: UInt64, until: ContinuousClock.Instant)
    }

    /// How the node stays online between two reports.
    private enum Wait: Sendable, Equatable {
        /// Without a poll, the connection is free for a new revision, and for the report of its result.
        case installation
        /// The node reports at every interval.
        case interval
        case poll
        /// A neighbor polls for this node.
        case neighbor
    }

    /// The parts of the view whose changes are reported at once.
    private struct Baseline: Sendable {
        let keptNames: Set<String>?
        let platforms: Set<String>
        let isRelay: Bool
        let clockOffset: Int64

        func differs(from view: LinkView) -> Bool {
            keptNames != view.keptNames || !view.platforms.isSubset(of: platforms) || isRelay != view.isRelay
                || abs(clockOffset - view.clockOffset) > 60
        }
    }

    /// The name table may have changed when this has. A site's labels and rollouts decide which names it sees.
    private struct NamesVersion: Sendable, Equatable {
        let configuration: UInt64
        let profileHash: [UInt8]?
        let rolledOutNames: Set<String>
    }

    /// Limits the rate if a fault makes every report cause another.
    private static let shortestGap = Duration.milliseconds(50)

    private let uplink: Uplink
    private var state = State.due
    /// The last reply and the time when the node had acted on it. Nil after a failure.
    private var accepted: (reply: SyncReply, at: ContinuousClock.Instant)?
    /// When the last report was started, and the view at that time.
    private var lastReport: (start: ContinuousClock.Instant, baseline: Baseline)?
    private var isReportRequested = false
    /// Whether the last report has said that the node has no sealed route.
    private var hasReportedNoRoute = false
    /// Who keeps the session alive. It lasts during the next report, which names the neighbors too.
    private var keeper: Wait?
    /// Nil if the parent announces no changes of its names.
    private var namesVersion: NamesVersion?
    private var schedule = ReportSchedule()
    private var clientNodes = ClientNodeSchedule()
    private var namesInUse = NamesInUseSchedule()
    private var polls = PollPlan()
    private var returns = ListReturns()
    private var retries: UplinkRetries

    init(_ uplink: Uplink) {
        self.uplink = uplink
        retries = UplinkRetries(uplink)
    }

    var contact: LinkStatus.Contact? { retries.contact }
    var problem: Problem? { retries.problem }
    var profileHash: [UInt8]? { accepted?.reply.profileHash }
    var hasOutage: Bool { accepted?.reply.hasOutage == true }
    var announcesNames: Bool { namesVersion != nil }

    /// Only enrolled nodes, whose replies have the hash of a profile, share a session.
    var sharedSession: LinkStatus.Session? {
        guard let keptSession, profileHash != nil else { return nil }
        return LinkStatus.Session(state: keptSession.state, isPolled: keeper == .poll)
    }

    /// The version of the parent's configuration, if it keeps this node online at its replicas.
    var replicatedConfiguration: UInt64? { keptSession.flatMap { $0.isReplicated ? $0.configuration : nil } }

    var needForHealth: HealthSchedule.Need? {
        switch state {
        case .waiting, .polling: .recent
        case .reviewing: .now
        default: nil
        }
    }

    private var session: PollSession? { uplink.upstream == nil ? nil : accepted?.reply.session }
    private var keptSession: PollSession? { keeper != nil && session?.isRenewable == true ? session : nil }

    func isOutage(_ failure: UplinkFailure, in view: LinkView) -> Bool { retries.isOutage(failure, in: view) }

    mutating func requestReport() { isReportRequested = true }

    // MARK: results

    mutating func take(_ result: UplinkResult, _ step: inout LinkStep) {
        switch (state, result) {
        case (.reporting(let request), .replied(let exchange)):
            state = accept(exchange, for: request, &step)
        case (.reporting, .failed(let failure)):
            state = fail(failure, &step)
        case (.returningLists(let names), .listsReturned(let failed)):
            returns.finish(names, failed: failed, step)
            state = awaitProfile(step)
        case (.fetchingLists, .listsFetched(let fetched)):
            state = finishLists(fetched, &step)
        case (.fetchingNames, .namesFetched):
            state = finishReply(step)
        case (.polling(let poll), .pollEnded(let ending, let neighbors)):
            let isUnchanged = polls.finish(poll, ending, neighbors: neighbors, at: step.now)
            state = isUnchanged ? .reviewing(.poll, since: step.now) : endPolls(step)
        default:
            break
        }
    }

    private mutating func accept(
        _ exchange: ReportExchange, for request: ReportRequest, _ step: inout LinkStep
    )
        -> State
    {
        let reply = exchange.reply
        retries.noteReply()
        // The uplink has ignored the report. The next one continues from the reply's sequence number.
        guard reply.sequence <= exchange.report.sequence else { return .due }

        let hadSession = accepted?.reply.session != nil
        if namesInUse.record(exchange, for: request, hadSession: hadSession, at: step.now) { requestReport() }
        accepted = (reply, step.now)
        schedule.record(exchange.report, hasOffers: !reply.offers.isEmpty, at: step.now)
        clientNodes.record(exchange.clientNodes, interval: step.view.interval, at: step.now)
        if let session { polls.begin(session) }
        keeper = neighborPoll(in: step.view) == nil ? .poll : .neighbor
        if contact?.outage != nil { step.add(.resumeAfterOutage) }

        let lost = returns.select(for: reply, step)
        guard !lost.isEmpty else { return awaitProfile(step) }
        step.add(.uplink(uplink, .returnLists(lost)))
        return .returningLists(lost)
    }

    private mutating func fail(_ failure: UplinkFailure, _ step: inout LinkStep) -> State {
        let delay = retries.record(failure, &step)
        accepted = nil
        keeper = nil
        namesInUse.reset()
        polls.noteOutage()
        // After an outage, the parent announces the changes of its names again.
        if contact?.outage == nil { namesVersion = nil }
        return .retrying(at: step.now + delay)
    }

    /// The wait is limited, because the hashes never match if the head office's release has added fields.
    private func awaitProfile(_ step: LinkStep) -> State {
        .awaitingProfile(until: step.now + max(.seconds(10), step.view.interval))
    }

    private mutating func finishLists(_ fetched: FetchedLists, _ step: inout LinkStep) -> State {
        if let failure = fetched.failure { return fail(failure, &step) }
        retries.recordSuccess()
        let version = session.map {
            NamesVersion(
                configuration: $0.configuration, profileHash: profileHash,
                rolledOutNames: fetched.rolledOutNames)
        }
        let previous = exchange(&namesVersion, with: version)
        guard version != nil, version != previous else { return finishReply(step) }
        step.add(.uplink(uplink, .fetchNames))
        return .fetchingNames
    }

    private mutating func finishReply(_ step: LinkStep) -> State {
        accepted?.at = step.now
        return .informed(hasPaused: false)
    }

    private mutating func endPolls(_ step: LinkStep) -> State {
        if session?.isRenewable == true { namesInUse.reset() }
        guard polls.isRefused else { return .due }
        keeper = nil
        return pause(.interval, step)
    }

    // MARK: time and view

    mutating func advance(_ context: Context, _ step: inout LinkStep) {
        while let next = transition(context, &step) { state = next }
    }

    /// Returns nil if the state stays.
    private mutating func transition(_ context: Context, _ step: inout LinkStep) -> State? {
        switch state {
        case .due:
            if let lastReport, !step.hasReached(lastReport.start + Self.shortestGap) { return nil }
            return report(context, &step)
        case .retrying(let time):
            return isReportRequested || step.hasReached(time) ? .due : nil
        case .awaitingProfile(let end):
            guard !needsProfile(context, step.view) || step.hasReached(end) else { return nil }
            step.add(.uplink(uplink, .fetchLists(accepted?.reply.offers ?? [:])))
            return .fetchingLists
        case .informed(let hasPaused):
            return chooseWait(hasPaused: hasPaused, context, &step)
        case .waiting(let wait, let end):
            return continueWaiting(wait, until: end, context, &step)
        case .polling:
            guard interruptsPoll(context, &step) else { return nil }
            step.add(.cancelPoll(uplink))
            return .due
        case .reviewing(let wait, let since):
            guard let health = context.health, health.start >= since else { return nil }
            return review(wait, health.value, context, &step)
        case .standingBy(let configuration, let end):
            let isCovered = coveringConfiguration(context, step.view) == configuration
            return !isCovered || isReportRequested || step.hasReached(end) ? .due : nil
        case .reporting, .returningLists, .fetchingLists, .fetchingNames:
            return nil
        }
    }

    private mutating func report(_ context: Context, _ step: inout LinkStep) -> State {
        let view = step.view
        let baseline = Baseline(
            keptNames: view.keptNames, platforms: view.platforms, isRelay: view.isRelay,
            clockOffset: view.clockOffset)
        lastReport = (step.now, baseline)
        isReportRequested = false
        // A sealed report that arrives proves its own route, and one through a neighbor has its own warning.
        hasReportedNoRoute = !uplink.isSealed && !uplink.isNeighbor && context.lacksSealedRoute
        let lacksProfileHash = hasReportedNoRoute || (context.lacksProfileHash && !uplink.isSealed)
        let request = namesInUse.request(in: session, lacksProfileHash: lacksProfileHash, step)
        step.add(.uplink(uplink, .report(request)))
        return .reporting(request)
    }

    /// The profile's labels, time zone and settings decide how to install the offered lists.
    private func needsProfile(_ context: Context, _ view: LinkView) -> Bool {
        guard let reply = accepted?.reply, !reply.offers.isEmpty else { return false }
        guard let hash = reply.profileHash, let profile = view.profile else { return false }
        return ![profile.hash, profile.baseHash, context.savedProfileHash].contains(hash)
    }

    private mutating func chooseWait(hasPaused: Bool, _ context: Context, _ step: inout LinkStep) -> State {
        // A client node installs nothing, and only a poll tells it of the release's registries and activation.
        let isInstalling = !step.view.isClientNode && accepted?.reply.offers.isEmpty == false
        if !hasPaused, isInstalling { return pause(.installation, step) }
        guard session != nil else { return pause(.interval, step) }
        if let configuration = coveringConfiguration(context, step.view) {
            keeper = nil
            return .standingBy(configuration: configuration, until: step.now + step.view.interval * 2880)
        }
        guard neighborPoll(in: step.view) == nil else {
            keeper = .neighbor
            return pause(.neighbor, step)
        }
        keeper = .poll
        return poll(context, &step)
    }

    private mutating func pause(_ wait: Wait, _ step: LinkStep) -> State {
        let view = step.view
        let duration =
            wait == .installation
            ? min(ReportSchedule.shortestPause, view.interval)
            : schedule.nextPause(view.entries, interval: view.interval)
        return .waiting(wait, until: step.now + duration)
    }

    private mutating func poll(_ context: Context, _ step: inout LinkStep) -> State {
        if interruptsPoll(context, &step) { return .due }
        let duration = schedule.nextPause(step.view.entries, interval: step.view.interval)
        guard let poll = polls.start(lasting: duration, step) else { return .due }
        step.add(.uplink(uplink, .poll(poll)))
        return .polling(poll)
    }

    private mutating func continueWaiting(
        _ wait: Wait, until end: ContinuousClock.Instant, _ context: Context, _ step: inout LinkStep
    ) -> State? {
        guard let reported = accepted?.at else { return .due }
        let interval = step.view.interval
        if wait == .interval, step.hasReached(reported + interval) { return .due }
        if wait == .neighbor {
            guard let poll = neighborPoll(in: step.view) else {
                // The neighbor has news or has stopped polling.
                namesInUse.reset()
                return .due
            }
            let grace = max(.seconds(1), min(interval / 6, .seconds(30)))
            let lastSeen = max(reported, poll.named ?? reported)
            if step.hasReached(lastSeen + PollTuner.longestPoll(interval: interval) + grace) { return .due }
        }
        if hasUrgentChange(context, &step) { return .due }
        return step.hasReached(end) ? .reviewing(wait, since: step.now) : nil
    }

    private mutating func review(
        _ wait: Wait, _ health: NodeReport.Health, _ context: Context, _ step: inout LinkStep
    ) -> State {
        if returns.isRetryDue(at: step.now) { return .due }
        let view = step.view
        let isConnected = wait != .neighbor
        if schedule.isDue(
            view.entries, health, interval: view.interval, isConnected: isConnected, at: step.now)
        {
            return .due
        }
        if clientNodes.isDue(
            view.clientNodes, interval: view.interval, isConnected: isConnected, at: step.now)
        {
            return .due
        }
        switch wait {
        case .installation: return .informed(hasPaused: true)
        case .interval, .neighbor: return pause(wait, step)
        case .poll: return poll(context, &step)
        }
    }

    // MARK: conditions

    private func hasUrgentChange(_ context: Context, _ step: inout LinkStep) -> Bool {
        let view = step.view
        if isReportRequested || lastReport?.baseline.differs(from: view) == true { return true }
        if hasReportedNoRoute, !context.lacksSealedRoute { return true }
        if schedule.hasResult(in: view.entries) { return true }
        if let deadline = clientNodes.deadline(for: view.clientNodes, interval: view.interval, at: step.now),
            step.hasReached(deadline)
        {
            return true
        }
        guard let health = context.health?.value,
            let deadline = schedule.deadline(for: health, interval: view.interval, at: step.now)
        else { return false }
        return step.hasReached(deadline)
    }

    /// A node that hands its poll over reports once more, which keeps it online until the other side has taken over.
    private func interruptsPoll(_ context: Context, _ step: inout LinkStep) -> Bool {
        let isUnneeded =
            neighborPoll(in: step.view) != nil || coveringConfiguration(context, step.view) != nil
        return isUnneeded || hasUrgentChange(context, &step)
    }

    /// Returns the poll of a neighbor that has had the same reply from this parent.
    private func neighborPoll(in view: LinkView) -> NeighborPoll? {
        guard let name = uplink.sessionName, let session, session.isRenewable else { return nil }
        return view.neighborPolls[name].flatMap { $0.state == session.state ? $0 : nil }
    }

    /// If an earlier parent passes this node's reports and polls on to this one: the version of their configurations.
    private func coveringConfiguration(_ context: Context, _ view: LinkView) -> UInt64? {
        guard let session, session.isReplicated, view.profile != nil else { return nil }
        // The nodes of one head office have the same version.
        return context.earlierReplica == session.configuration ? session.configuration : nil
    }
}
