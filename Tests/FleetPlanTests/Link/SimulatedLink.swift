import FleetModel
import NodeConfig
import NodeTrust
import Problems
import Upstream

@testable import FleetPlan

/// A node that runs `LinkPlan` by a simulated clock, and the head office that answers it.
struct SimulatedLink {
    enum Kind: Equatable {
        case report, poll, fetchNames, pollNames, returnLists, fetchLists, restart, askNeighbors
        case profile(ProfileOperation)
        case saveSettings, probeSettings, applySettings
    }

    struct Entry {
        let kind: Kind
        /// In seconds since the start.
        let time: Double
        var uplink: Uplink?
        var hasNamesInUse = false
        var needsHeaders = false
    }

    static let first = parent("first")
    static let second = parent("second")

    var view: LinkView
    var health = NodeReport.Health()
    var namesInUse: Set<String> = ["site/till:1"]

    /// The reply of every uplink.
    var reply: SyncReply
    var reportFailures: [Uplink: UplinkFailure] = [:]
    /// How the next polls end, at once. Later ones last for their whole duration.
    var pollEndings: [Poll.Ending] = []
    var fetchedLists = FetchedLists()
    var failedReturns: [String: Bool] = [:]
    /// The settings in the head office's profile.
    var profileSettings: [SettingsLayer] = []
    var profileFailure: String?
    var probeFailure: String?
    var needsRestart = false
    /// What the site's other nodes say about their restarts.
    var neighbors: [NeighborRestart] = []
    /// The operations that never end.
    var hangs: (Entry) -> Bool = { _ in false }

    private(set) var plan: LinkPlan
    private(set) var log: [Entry] = []
    /// The last report that an uplink has accepted.
    private(set) var reported: NodeReport?
    private let start = ContinuousClock.now
    private(set) var now: ContinuousClock.Instant
    private var deadline: ContinuousClock.Instant?
    private var pending: [(time: ContinuousClock.Instant, event: LinkEvent)] = []

    static func parent(_ name: String) -> Uplink {
        let origin = UpstreamOrigin(scheme: .https, host: "\(name).test")
        return .parent(Upstream(base: UpstreamURL(origin: origin)))
    }

    init(_ uplinks: [Uplink] = [first], isEnrolled: Bool = true, interval: Duration = .seconds(30)) {
        view = LinkView(interval: interval)
        view.uplinks = uplinks
        view.hasParents = true
        view.isEnrolled = isEnrolled
        view.settings.isEnrolled = isEnrolled
        view.settings.candidate.interval = interval
        view.names.parents = uplinks.compactMap(\.upstream).map {
            ParentNamesView.Parent($0, isComplete: false, isCurrent: false, lastFetch: nil)
        }
        let report = NodeReport(name: "node", site: SiteIdentity(name: "shop"), interval: interval)
        reply = SyncReply(to: report, sequence: 0, rollouts: [])
        reply.session = PollSession(ticket: [1], state: 7, configuration: 1)
        if isEnrolled {
            view.profile = ProfileView(hash: [1], baseHash: [0])
            view.settings.offered = []
            reply.profileHash = [1]
        }
        now = start
        plan = LinkPlan(
            settings: SettingsPlan(SavedSettings(), at: start), written: SavedSettings(), view: view.settings,
            at: start)
        pending = [(start, .tick)]
    }

    var problems: [String] { plan.status.problems.map(\.code) }
    var reportedProblems: [String] { reported?.health.activeProblems?.map(\.code) ?? [] }

    func times(of kind: Kind, to uplink: Uplink? = nil) -> [Double] {
        log.filter { $0.kind == kind && (uplink == nil || $0.uplink == uplink) }.map(\.time)
    }

    mutating func clearLog() { log = [] }

    mutating func send(_ event: LinkEvent) { pending.append((now, event)) }

    mutating func setProblems(_ problems: [Problem]) {
        health.activeProblems = problems
        send(.problemsChanged)
    }

    /// Ends the polls as a head office does that has news.
    mutating func announceNews() {
        for (index, result) in pending.enumerated() {
            guard case .uplink(let uplink, .pollEnded) = result.event else { continue }
            pending[index] = (now, .uplink(uplink, .pollEnded(.answered(.report), neighbors: [])))
        }
    }

    /// - Parameter tick: the longest time for which the plan gets no event.
    mutating func run(seconds: Double, tick: Duration = .seconds(1)) {
        let end = now + .seconds(seconds)
        while true {
            let next = pending.indices.min { pending[$0].time < pending[$1].time }
            let nextTick = min(deadline ?? now + tick, now + tick)
            if let next, pending[next].time <= min(nextTick, end) {
                now = pending[next].time
                handle(pending.remove(at: next).event)
            } else if now < end {
                now = min(nextTick, end)
                handle(.tick)
            } else {
                return
            }
        }
    }

    private mutating func handle(_ event: LinkEvent) {
        let step = plan.handle(event, in: view, at: now, random: 1)
        deadline = step.deadline
        for action in step.actions { perform(action) }
    }

    /// Logs an operation, and returns whether it ends.
    private mutating func begin(_ kind: Kind, _ uplink: Uplink? = nil) -> Bool {
        let entry = Entry(kind: kind, time: (now - start) / .seconds(1), uplink: uplink)
        log.append(entry)
        return !hangs(entry)
    }

    private mutating func perform(_ action: LinkAction) {
        switch action {
        case .uplink(let uplink, let operation):
            perform(operation, on: uplink)
        case .close(let uplink), .cancelPoll(let uplink):
            pending.removeAll { if case .uplink(uplink, _) = $0.event { true } else { false } }
        case .profile(let operation):
            if begin(.profile(operation)) { send(.profile(perform(operation))) }
        case .settings(let operation):
            if let result = perform(operation) { send(.settings(result)) }
        case .askNeighborsAboutRestart:
            if begin(.askNeighbors) { send(.neighborsAnswered(neighbors)) }
        case .restart:
            _ = begin(.restart)
        case .measureHealth:
            send(.healthMeasured(health))
        case .pollNames(let parent):
            guard begin(.pollNames, .parent(parent)) else { return }
            receiveNames(of: parent)
            send(.namesPolled(parent))
        case .open, .checkCertificate, .resumeAfterOutage, .stopWaitingForTime, .log:
            break
        }
    }

    private mutating func perform(_ operation: UplinkOperation, on uplink: Uplink) {
        switch operation {
        case .report(let request):
            guard begin(.report, uplink) else { return }
            log[log.count - 1].hasNamesInUse = request.includes(namesInUse: namesInUse)
            let result = reportFailures[uplink].map(UplinkResult.failed) ?? .replied(exchangeReport())
            send(.uplink(uplink, result))
        case .returnLists:
            if begin(.returnLists, uplink) { send(.uplink(uplink, .listsReturned(failed: failedReturns))) }
        case .fetchLists(let offers):
            guard !offers.isEmpty else { return send(.uplink(uplink, .listsFetched(FetchedLists()))) }
            guard begin(.fetchLists, uplink) else { return }
            if fetchedLists.failure == nil { reply.offers = [:] }
            send(.uplink(uplink, .listsFetched(fetchedLists)))
        case .fetchNames:
            guard begin(.fetchNames, uplink), let parent = uplink.upstream else { return }
            receiveNames(of: parent)
            send(.uplink(uplink, .namesFetched))
        case .poll(let poll):
            guard begin(.poll, uplink) else { return }
            log[log.count - 1].needsHeaders = poll.needsHeaders
            let end = pollEndings.isEmpty ? now + poll.timing.duration : now
            let ending = pollEndings.isEmpty ? .answered(.unchanged(ticket: [2])) : pollEndings.removeFirst()
            pending.append((end, .uplink(uplink, .pollEnded(ending, neighbors: []))))
        }
    }

    private mutating func exchangeReport() -> ReportExchange {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop"), interval: view.interval)
        report.sections = ReportSections()
        report.settings = plan.status.settings
        report.health = health
        report.rollouts = view.entries
        reported = report
        var exchange = ReportExchange(
            report, reply: reply, namesInUse: namesInUse,
            settingsDigest: SettingsLayer.digest(of: view.settings.active), start: now)
        exchange.clientNodes = view.clientNodes
        return exchange
    }

    private mutating func receiveNames(of parent: Upstream) {
        view.names.parents.removeAll { $0.upstream == parent }
        view.names.parents.append(
            ParentNamesView.Parent(parent, isComplete: true, isCurrent: true, lastFetch: now))
    }

    private mutating func perform(_ operation: ProfileOperation) -> ProfileResult {
        switch operation {
        case .download, .downloadWithoutProxy:
            return profileFailure.map(ProfileResult.failed) ?? .needsReload
        case .checkAuthority:
            return .unchanged
        case .apply:
            view.profile?.hash = reply.profileHash ?? []
            view.settings.offered = profileSettings
            send(.configurationChanged)
            return .applied
        }
    }

    private mutating func perform(_ operation: SettingsOperation) -> SettingsResult? {
        switch operation {
        case .save:
            return begin(.saveSettings) ? .succeeded : nil
        case .probe:
            return begin(.probeSettings) ? probeFailure.map(SettingsResult.failed) ?? .succeeded : nil
        case .apply(let layers):
            guard begin(.applySettings) else { return nil }
            if needsRestart { return .needsRestart(keys: ["log.format"]) }
            view.settings.active = layers
            send(.configurationChanged)
            return .succeeded
        }
    }
}

extension SimulatedLink {
    /// Returns a node that has started 10 seconds ago, with an empty log.
    static func connected(
        _ uplinks: [Uplink] = [first], isEnrolled: Bool = true, interval: Duration = .seconds(30)
    ) -> SimulatedLink {
        var link = SimulatedLink(uplinks, isEnrolled: isEnrolled, interval: interval)
        link.run(seconds: 10)
        link.clearLog()
        return link
    }

    /// Has the head office offer a profile with these settings.
    mutating func offer(_ settings: [SettingsLayer]) {
        profileSettings = settings
        reply.profileHash?.append(1)
        announceNews()
    }
}
