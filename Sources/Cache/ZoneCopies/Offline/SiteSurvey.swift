internal import ChunkStore
internal import CopyPlacement
internal import Gossip
package import Logging
package import OCI
internal import PeerExchange
internal import Problems
package import PullThrough
package import StatusReport
package import Support
internal import Synchronization

/// Applies `OfflineRule` to the holdings of this node and its local neighbors (Sources/Cache/copies.md, "The offline
/// survey"). It works on request, and for the warning a few minutes after a change.
package final class SiteSurvey: Sendable {
    /// Returns the blobs that rollouts and `[keep]` hold.
    package typealias HeldBlobs = @Sendable () async throws -> Set<Digest>

    package struct Result: Sendable {
        package let rule: OfflineRule
        /// Milliseconds since 1970.
        package let time: Int64
        package var down: [String] = []
        let verdicts: [OfflineRule.Verdict]
        /// Nil outside a cluster.
        fileprivate let survival: NodeStatus.Survival?
        /// Identifies the holdings and members that the verdicts follow from.
        fileprivate let inputs: Inputs
        fileprivate var activities: [HoldingsPage.Activity] = []

        package var listing: OfflineListing {
            OfflineListing(contents: verdicts.map(\.item), unknown: rule.unknown, down: down)
        }
    }

    fileprivate struct Inputs: Equatable {
        var members: [OfflineRule.Member] = []
        var versions: [UInt64] = []
        var unknown: [NodeStatus.Survival.Unknown] = []
        /// The `room` of each member. Nil outside a cluster.
        var rooms: [Int64?]?
    }

    private typealias Instant = ContinuousClock.Instant

    private struct State {
        var neighbors: NeighborHoldings?
        var last: Result?
        /// The figure of the last survey, which outlasts its result.
        var survival: NodeStatus.Survival?
        var warning = OfflineWarning()
        var hasWarning = false
        /// When the last survey ended, and how long it took.
        var surveyed: Instant
        var duration = Duration.zero
        var budget = WorkBudget()
        /// What the last survey has seen.
        var progress: OwnHoldings.Progress?
        var hasZoneChanged = false
    }

    private static let statusTimeout = Duration.seconds(2)
    private static let tick = Duration.seconds(30)
    /// The shortest time between two surveys that nobody has requested, in a site of up to four nodes.
    private static let warningInterval = Duration.seconds(300)
    /// How long a result and the neighbors' lists stay in memory.
    private static let retention = Duration.seconds(60)
    /// How long the metrics show a survival figure without a change. A busy neighbor may have sent an outdated list.
    private static let survivalLifetime = Duration.seconds(600)

    private let own: OwnHoldings
    private let name: String
    private let platform: Platform
    private let logger: Logger
    private let clock: any MonotonicClock
    private let state: Mutex<State>
    private let surveys = SingleFlight<Bool, Result?>()

    /// - Parameters:
    ///   - name: this node's name outside a cluster.
    ///   - platform: this machine's.
    ///   - historyFile: the path of the `NameHistory`.
    package init(
        coordinator: FetchCoordinator, metrics: Metrics, name: String, platform: Platform,
        historyFile: String,
        logger: Logger
    ) {
        own = OwnHoldings(
            coordinator: coordinator, metrics: metrics, historyFile: historyFile, logger: logger)
        clock = coordinator.monotonicClock
        state = Mutex(State(surveyed: clock.now))
        self.name = name
        self.platform = platform
        self.logger = logger
    }

    package func setHeldBlobs(_ source: @escaping HeldBlobs) { own.setHeldBlobs(source) }

    /// Includes the local neighbors from now on, and answers their requests.
    package func join(_ view: ZoneView) {
        state.withLock { $0.neighbors = NeighborHoldings(view: view) }
        view.observe { [weak self] in self?.state.withLock { $0.hasZoneChanged = true } }
        view.setHoldingsSource { [own] in await own.reply(known: $0, offset: $1, to: $2) }
    }

    /// Keeps the warning current until the task is canceled.
    package func run() async {
        await own.history.load()
        await PeriodicTask.run(every: Self.tick, starting: .afterInterval, clock: clock) {
            await own.history.save()
            if isWarningDue { _ = await result() }
            state.withLock { state in
                guard state.surveyed + Self.retention < clock.now, !state.budget.isSpent(now: clock.now)
                else { return }
                state.last = nil
                state.neighbors?.forget()
            }
        }
        await Task { await own.history.save() }.value
    }

    private var isWarningDue: Bool {
        let (progress, nodes) = (own.progress, nodeCount)
        return state.withLock { state in
            let rest = clock.now - state.surveyed
            guard rest > state.duration * 100 else { return false }
            if state.warning.isWaiting { return true }
            // Content also leaves the warning when its last use grows too old.
            if state.hasWarning, rest > .seconds(86_400) { return true }
            let hasChanged = state.hasZoneChanged || state.progress != progress
            return hasChanged && rest > Self.warningInterval * max(1, nodes / 4)
        }
    }

    private var nodeCount: Int {
        1 + (state.withLock { $0.neighbors }?.view.neighbors.count { $0.locality == .local } ?? 0)
    }

    /// Returns nil if the store cannot be read, the time is over or the task is canceled.
    package func result(within timeout: Duration? = nil) async -> Result? {
        try? await surveys.value(for: true, within: timeout, clock: clock) { await self.survey() }
    }

    /// The images and modules of the last result, if that is still in memory.
    package var recentItems: [OfflineItem] { state.withLock { $0.last }?.listing.contents ?? [] }

    /// Returns the survival figure for the metrics within about two seconds, or nil outside a cluster. It surveys only after
    /// a change, and for at most 5 % of the time.
    package func survival() async -> NodeStatus.Survival? {
        guard state.withLock({ $0.neighbors != nil }) else { return nil }
        let changes = own.progress.changes
        let (last, isDue, isSlow) = state.withLock { state in
            let rest = clock.now - state.surveyed
            let mayHaveChanged =
                state.hasZoneChanged || state.progress?.changes != changes || state.survival?.isKnown != true
                || rest > Self.survivalLifetime
            return (
                state.survival, mayHaveChanged && rest > state.duration * 20,
                state.duration > Self.statusTimeout
            )
        }
        if let last, !isDue { return last }
        return await result(within: Self.statusTimeout)?.survival ?? (isSlow ? last : nil)
            ?? uncountedSurvival
    }

    private var uncountedSurvival: NodeStatus.Survival? {
        guard state.withLock({ $0.neighbors != nil }) else { return nil }
        var figure = NodeStatus.Survival(nodes: nodeCount)
        figure.unknown = NodeStatus.Offline.unknown(because: "still counting").unknown
        return figure
    }

    /// Returns the figures for the status within about two seconds. The traffic and the survival are nil outside a cluster.
    package func figures() async -> (
        offline: NodeStatus.Offline, traffic: NodeStatus.SiteTraffic?, survival: NodeStatus.Survival?
    ) {
        // A site that takes long to count shows its previous result meanwhile.
        let previous = state.withLock { $0.duration > Self.statusTimeout ? $0.last : nil }
        guard let result = await result(within: Self.statusTimeout) ?? previous else {
            return (.unknown(because: "still counting", nodes: nodeCount), nil, uncountedSurvival)
        }
        var figure = NodeStatus.Offline(nodes: result.inputs.members.count + result.inputs.unknown.count)
        figure.unknown = result.rule.unknown
        figure.down = result.down
        figure.images = result.counts(of: .image)
        figure.modules = result.counts(of: .module)
        return (figure, state.withLock { $0.neighbors == nil } ? nil : result.traffic, result.survival)
    }

    private func survey() async -> Result? {
        let (start, progress) = (clock.now, own.progress)
        let (neighbors, last, isResting) = state.withLock { state in
            state.hasZoneChanged = false
            return (state.neighbors, state.last, state.budget.isSpent(now: clock.now))
        }
        let near = neighbors?.view.neighbors.filter { !$0.locality.isRemote } ?? []
        async let answers = try? near.concurrentMap(atOnce: 16) { await neighbors?.holdings(of: $0) }
        async let ownRoom = neighbors?.view.ownRoom()
        guard let snapshot = try? await own.snapshot(), let answers = await answers else { return nil }
        let gossip = neighbors?.view.network.gossip
        let list = snapshot.lists.shared.bytes + snapshot.lists.restricted.bytes
        var pages = [
            HoldingsPage(activity: own.activity, version: snapshot.version, size: list.count, bytes: list)
        ]
        var inputs = Inputs()
        inputs.members = [Self.member(gossip?.certifiedRecord.record.name ?? name, gossip?.roles, in: gossip)]
        var rooms = [await ownRoom]
        for (neighbor, answer) in zip(near, answers) {
            switch answer {
            case .holdings(let page)?:
                pages.append(page)
                rooms.append(neighbor.room)
                inputs.members.append(Self.member(neighbor.member.label, neighbor.member.roles, in: gossip))
            case .unknown(let reason)?:
                inputs.unknown.append(.init(node: neighbor.member.label, reason: reason))
            case nil: break
            }
        }
        if neighbors != nil { inputs.rooms = rooms.map { room in room.map { $0.free + $0.surplus } } }
        inputs.versions = pages.map(\.version)
        inputs.unknown.sort { $0.node < $1.node }
        let now = pages[0].activity.time
        var reusable = last.flatMap { $0.inputs == inputs && now - $0.time < 3_600_000 ? $0 : nil }
        if isResting, last?.inputs.members == inputs.members, last?.inputs.unknown == inputs.unknown {
            reusable = last
        }
        let nodes = nodeCount
        let judging = clock.now
        if reusable == nil {
            reusable = try? await FileBytes.onThread { [pages, inputs, platform] in
                Result(pages, inputs, nodes: nodes, platform: platform)
            }
            state.withLock { $0.budget.charge(since: judging, now: clock.now) }
        }
        guard var result = reusable else { return nil }
        result.activities = pages.map(\.activity)
        result.down = (gossip?.members ?? []).filter {
            $0.zone == gossip?.credentials.zone && $0.state == .dead
        }
        .map(\.label).sorted()
        let downloads = Set(result.activities.flatMap(\.downloads))
        let problem = state.withLock { [result] state in
            state.last = result
            state.survival = result.survival
            state.progress = progress
            state.surveyed = clock.now
            state.duration = clock.now - start
            let problem = state.warning.problem(among: result.verdicts, downloads: downloads, at: now)
            state.hasWarning = problem != nil
            return problem
        }
        logger.problems.set(problem, for: .node("offline content"))
        return result
    }

    /// - Parameter roles: nil outside a cluster.
    private static func member(_ name: String, _ roles: Roles?, in gossip: (any PeerDirectory)?)
        -> OfflineRule.Member
    {
        let neighborCount = gossip?.soleNeighbor == nil ? 2 : 1
        return OfflineRule.Member(
            name: name,
            isTrusted: roles.map { StatementTrust.trusts($0, isNeighbor: true, neighborCount: neighborCount) }
                ?? true,
            mayHavePrivate: roles?.contains(.private) ?? true)
    }
}

extension SiteSurvey.Result {
    /// - Parameters:
    ///   - pages: the whole lists of `inputs.members`, beginning with this node's.
    ///   - nodes: the number of members that are known to be local.
    fileprivate init(_ pages: [HoldingsPage], _ inputs: SiteSurvey.Inputs, nodes: Int, platform: Platform) {
        let now = pages[0].activity.time
        var (contents, unknown) = (ZoneContents(), inputs.unknown)
        for (node, page) in pages.enumerated() {
            do {
                try Holding.forEach(in: page.bytes) {
                    contents.add($0, of: node, clockOffset: now - page.activity.time)
                }
            } catch { unknown.append(.init(node: inputs.members[node].name, reason: "invalid response")) }
        }
        var members = inputs.members
        for (node, room) in (inputs.rooms ?? []).enumerated() { members[node].room = room }
        let rule = OfflineRule(contents, members: members, unknown: unknown, defaultPlatform: platform)
        self.init(
            rule: rule, time: now, verdicts: rule.verdicts(at: now),
            survival: inputs.rooms == nil ? nil : rule.survival(nodes: nodes), inputs: inputs)
    }

    fileprivate func counts(of kind: ContentItem.Kind) -> NodeStatus.Offline.Counts {
        var counts = NodeStatus.Offline.Counts()
        for verdict in verdicts where verdict.item.kind == kind && verdict.item.isInUse {
            counts.used += 1
            if verdict.item.state.isPullable { counts.available += 1 }
            if verdict.item.state == .safe { counts.safe += 1 }
            if verdict.item.state == .unknown { counts.unknown += 1 }
        }
        return counts
    }

    fileprivate var traffic: NodeStatus.SiteTraffic {
        func sum(_ count: (HoldingsPage.Activity) -> Int64) -> Int64 {
            activities.reduce(0) { min($0 + count($1), StoreDeclaration.byteLimit) }
        }
        return NodeStatus.SiteTraffic(
            nodes: activities.count, linkBytes: sum(\.linkBytes), toClients: sum(\.bytesToClients),
            toOtherZones: sum(\.bytesToOtherZones), unknown: inputs.unknown)
    }
}
