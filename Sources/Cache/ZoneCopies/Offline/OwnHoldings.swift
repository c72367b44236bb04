internal import ChunkStore
internal import Logging
internal import PeerExchange
internal import PullThrough
internal import StatusReport
internal import Support
internal import Synchronization

/// This node's holdings, for itself and its neighbors. They are read on request, and only after a change or a use.
final class OwnHoldings: Sendable {
    struct Snapshot: Sendable {
        let lists: HoldingLists
        /// An even number. The next one identifies the list that includes private content.
        let version = UInt64.random(in: 1..<1 << 62) * 2
    }

    /// The numbers of changes to the store's names and of responses to clients.
    struct Progress: Equatable {
        var changes: Int
        var responses: Int
    }

    private struct State {
        var changes = 0
        var budget = WorkBudget()
        var last: (snapshot: Snapshot, progress: Progress)?
        var heldBlobs: SiteSurvey.HeldBlobs = { [] }
    }

    /// How long a neighbor's request waits for the store to be read.
    static let replyTimeout = Duration.milliseconds(750)

    let history: NameHistory
    private let coordinator: FetchCoordinator
    private let metrics: Metrics
    private let logger: Logger
    private let state = Mutex(State())
    private let reads = SingleFlight<Bool, Snapshot?>()

    init(coordinator: FetchCoordinator, metrics: Metrics, historyFile: String, logger: Logger) {
        self.coordinator = coordinator
        self.metrics = metrics
        self.logger = logger
        history = NameHistory(path: historyFile, logger: logger)
        coordinator.store.observe { [weak self] event in
            switch event {
            case .named, .unnamed:
                self?.history.note(event)
                self?.state.withLock { $0.changes += 1 }
            default: break
            }
        }
    }

    private var clock: any MonotonicClock { coordinator.monotonicClock }

    func setHeldBlobs(_ source: @escaping SiteSurvey.HeldBlobs) {
        state.withLock { $0.heldBlobs = source }
    }

    var progress: Progress {
        Progress(changes: state.withLock { $0.changes }, responses: metrics.front.hits.total)
    }

    var activity: HoldingsPage.Activity {
        var activity = HoldingsPage.Activity()
        activity.time = coordinator.clock.milliseconds()
        activity.linkBytes = Int64(metrics.bandwidth.link.total)
        activity.bytesToClients = Int64(metrics.front.bytes.total)
        activity.bytesToOtherZones = Int64(metrics.toOtherZones.total)
        activity.downloads = coordinator.underWay.prefix(HoldingsPage.Activity.downloadLimit).map {
            PartKey(name: $0.name)
        }
        return activity
    }

    /// Returns nil if the store cannot be read.
    /// - Throws: if the time is over, or the task is canceled.
    func snapshot(within timeout: Duration? = nil) async throws -> Snapshot? {
        let progress = progress
        let (last, isResting) = state.withLock { ($0.last, $0.budget.isSpent(now: clock.now)) }
        if let last, last.progress == progress || isResting { return last.snapshot }
        return try await reads.value(for: true, within: timeout, clock: clock) { await self.read() }
    }

    private func read() async -> Snapshot? {
        let (progress, start) = (progress, clock.now)
        do {
            let held = try await state.withLock { $0.heldBlobs }()
            let reader = HoldingsReader(coordinator: coordinator, history: history.keys, held: held)
            let snapshot = Snapshot(lists: try await reader.read())
            state.withLock { state in
                state.last = (snapshot, progress)
                state.budget.charge(since: start, now: clock.now)
            }
            return snapshot
        } catch {
            logger.warning("failed to list this node's images and modules: \(error)")
            return nil
        }
    }

    /// Answers `ProfileRequest.holdings`.
    func reply(known: UInt64, offset: Int, to peer: PeerIdentity) async -> PeerReply {
        var current = state.withLock { $0.last?.snapshot }
        if offset == 0 {
            do { current = try await snapshot(within: Self.replyTimeout) } catch { return .busy(250) }
        }
        guard let current else { return .failed("the store cannot be read") }
        let version = current.version + (peer.mayHavePrivate ? 1 : 0)
        // The list has changed since the caller's last page.
        if offset > 0, version != known { return .notCached }
        let list = current.lists.shared.bytes + (peer.mayHavePrivate ? current.lists.restricted.bytes : [])
        let page = offset == 0 && version == known ? [] : list.dropFirst(offset).prefix(HoldingsPage.pageSize)
        var activity = activity
        if !peer.mayHavePrivate {
            let hidden = Set(coordinator.underWay.filter(\.isPrivate).map { PartKey(name: $0.name) })
            activity.downloads.removeAll(where: hidden.contains)
        }
        return .ok(
            HoldingsPage(activity: activity, version: version, size: list.count, bytes: Array(page)).encoded)
    }
}
