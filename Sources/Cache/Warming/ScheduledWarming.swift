import FoundationEssentials
import Gossip
import Logging
import NodeConfig
import Prefetch
import Selectors
import StatusReport
import Support
import Synchronization

/// The lists to warm under one version of the configuration.
package struct WarmPlan: Sendable {
    let lists: [WarmSettings]
    let parser: PinPattern
    /// The checksum databases whose records clients will request.
    let databases: [String]
    let content: any ContentService
    let store: any PinStore

    package init(
        _ configuration: NodeConfiguration, parser: PinPattern, content: any ContentService,
        store: any PinStore
    ) {
        (lists, self.parser, self.content, self.store) = (configuration.warm, parser, content, store)
        databases = configuration.sumdbs.map(\.name)
    }
}

/// Warms lists on their schedules, one at a time.
package final class ScheduledWarming: Sendable {
    /// The state of one list: its last result and its current run.
    private struct List {
        var record: WarmRecord
        var progress: WarmProgress?
        /// The number of consecutive incomplete attempts. They count as one run, because missing content may
        /// appear a little later.
        var attempts = 0
        var nextAttempt: ContinuousClock.Instant?
        /// The end of the time window for these attempts.
        var end: Date?
        var run: Task<PrefetchPlan.Summary, any Error>?
    }
    private struct State {
        var plan: WarmPlan
        var lists: [String: List] = [:]

        func has(_ list: WarmSettings) -> Bool { plan.lists.contains(list) }
    }

    private static let checkInterval = Duration.seconds(5)
    private static let backoff = Backoff(initial: .seconds(300), maximum: .seconds(4800))
    private static let attemptLimit = 6
    /// The maximum number of failures logged per run.
    private static let loggedFailureLimit = 20

    private let file: StateFile
    private let logger: Logger
    private let state: Mutex<State>

    /// - Parameter file: the file in which the results of runs are persisted.
    package init(_ plan: WarmPlan, file: String, logger: Logger) {
        (self.file, self.logger) = (StateFile(file, mode: 0o666), logger)
        var state = State(plan: plan)
        do {
            let decoder = JSONDecoder()
            decoder.dateDecodingStrategy = .iso8601
            let records = try self.file.read([String: WarmRecord].self, decoder: decoder) ?? [:]
            state.lists = records.mapValues { List(record: $0) }
        } catch {
            logger.warning(
                "failed to read the warming history \(file); lists will be warmed at their next scheduled time: \(error)"
            )
        }
        self.state = Mutex(state)
        apply(plan)
    }

    /// Applies a new plan. A run in progress continues, unless its list has changed, in which case it
    /// restarts.
    package func apply(_ plan: WarmPlan) {
        state.withLock { state in
            for list in state.plan.lists where !plan.lists.contains(list) {
                guard let known = state.lists[list.name] else { continue }
                known.run?.cancel()
                state.lists[list.name] = List(record: known.record)
            }
            state.lists = plan.lists.reduce(into: [:]) { lists, list in
                lists[list.name] = state.lists[list.name] ?? List(record: WarmRecord(known: .now))
            }
            state.plan = plan
        }
        if !plan.lists.isEmpty { saveRecords() }
    }

    /// Warms the lists that are due, until the task is cancelled.
    package func run() async {
        await PeriodicTask.run(every: Self.checkInterval) {
            for list in state.withLock({ $0.plan.lists }) where isDue(list) { await warm(list) }
        }
    }

    private func isDue(_ list: WarmSettings) -> Bool {
        let now = Date.now
        // Until the system clock is set, every scheduled time would appear to have been missed.
        guard now >= TrustedClock.build else { return false }
        return state.withLock { state in
            guard state.has(list) else { return false }
            if let next = state.lists[list.name]?.nextAttempt, next > .now { return false }
            return state.lists[list.name]?.record.isDue(list.times, now: now) ?? false
        }
    }

    // MARK: one run

    private func warm(_ list: WarmSettings) async {
        let began = Date.now
        let end: Date? = state.withLock { state in
            if state.lists[list.name]?.end == nil {
                state.lists[list.name]?.end = list.times.minutesToEnd(at: .now)
                    .map { began + Double($0) * 60 }
            }
            return state.lists[list.name]?.end
        }
        guard end.map({ $0 > began }) ?? true else { return conclude(list, began, nil, isOver: true) }
        let begun = state.withLock { state -> Task<PrefetchPlan.Summary, any Error>? in
            guard state.has(list) else { return nil }
            let plan = state.plan
            let run = Task { try await self.fetch(list, plan) }
            state.lists[list.name]?.progress = WarmProgress()
            state.lists[list.name]?.run = run
            return run
        }
        guard let run = begun else { return }
        logger.notice("warming \(list.name)")
        let alarm = end.map { end in
            Task {
                // Poll, because the system clock may be changed in the meantime.
                await PeriodicTask.run { end > .now ? Self.checkInterval : nil }
                if !Task.isCancelled { run.cancel() }
            }
        }
        let result = await withTaskCancellationHandler {
            await run.result
        } onCancel: {
            run.cancel()
        }
        alarm?.cancel()
        // Record nothing for an interrupted run. A stopping node resumes it after a restart, and a changed
        // list is warmed again.
        let isCurrent = state.withLock { state in
            let isCurrent = state.lists[list.name]?.run == run && !Task.isCancelled
            state.lists[list.name]?.run = nil
            if !isCurrent { state.lists[list.name]?.progress = nil }
            return isCurrent
        }
        guard isCurrent else { return }
        switch result {
        case .success(let summary): conclude(list, began, summary, isOver: false)
        case .failure where run.isCancelled:
            logger.notice("paused warming \(list.name): its time window ended; the next run resumes it")
            conclude(list, began, nil, isOver: true)
        case .failure(let error):
            conclude(list, began, PrefetchPlan.Summary(failures: ["\(error)"]), isOver: false)
        }
    }

    private func fetch(_ list: WarmSettings, _ plan: WarmPlan) async throws -> PrefetchPlan.Summary {
        var request = try list.request(plan.parser)
        for warning in request.warnings { logger.warning("warming \(list.name): \(warning)") }
        try await request.selectTags(from: plan.content, plan.parser) {
            logger.info("warming \(list.name): \($0)")
        }
        var run = PrefetchRun(self.state.withLock { $0.plan.content }) { event in
            if case .progress(let progress) = event {
                self.state.withLock { $0.lists[list.name]?.progress = progress }
            }
        }
        // An age limit must not remove the listed content between two runs.
        run.options.recordsUse = true
        run.databases = plan.databases
        if list.pins { run.pins = try await WarmPins(plan.store, images: request.pins) }
        var summary = try await run.run(request.modules, request.images)
        for file in try await plan.store.missing(of: summary.files) {
            summary.failures.append("\(file.name): fetched, but the store has no space for it")
        }
        return summary
    }

    /// - Parameter isOver: whether to wait for the next scheduled start even if content is missing.
    private func conclude(
        _ list: WarmSettings, _ began: Date, _ summary: PrefetchPlan.Summary?, isOver: Bool
    ) {
        state.withLock { state in
            guard var known = state.lists[list.name] else { return }
            known.progress = nil
            known.attempts += 1
            if let summary {
                known.record.ended = .now
                known.record.files = summary.files.count
                known.record.bytes = summary.files.reduce(0) { $0 + $1.bytes }
                known.record.failed = summary.failures.count
                known.record.failure = summary.failures.first.map { String($0.prefix(500)) }
            }
            if isOver || summary?.failures.isEmpty ?? true || known.attempts >= Self.attemptLimit {
                known.record.began = began
                (known.attempts, known.nextAttempt, known.end) = (0, nil, nil)
            } else {
                known.nextAttempt = .now + Self.backoff.delay(doublings: known.attempts - 1)
            }
            state.lists[list.name] = known
        }
        saveRecords()
        guard let summary else { return }
        for failure in summary.failures.prefix(Self.loggedFailureLimit) {
            logger.warning("warming \(list.name): \(failure)")
        }
        logger.notice(
            "warmed \(list.name)",
            metadata: [
                "files": "\(summary.files.count)", "failed": "\(summary.failures.count)",
                "bytes": "\(summary.files.reduce(0) { $0 + $1.bytes })",
            ])
    }

    private func saveRecords() {
        let encoder = JSONEncoder(formatting: [.prettyPrinted, .sortedKeys])
        encoder.dateEncodingStrategy = .iso8601
        do { try file.write(encoder.encode(state.withLock { $0.lists.mapValues(\.record) })) } catch {
            logger.warning(
                "failed to save the warming history to \(file.path); lists may be warmed again after a restart: \(error)"
            )
        }
    }

    /// The status of each list, or nil if there are no lists.
    package var status: [NodeStatus.Warming]? {
        let (now, state) = (Date.now, state.withLock { $0 })
        guard !state.plan.lists.isEmpty else { return nil }
        return state.plan.lists.compactMap { list in
            guard let known = state.lists[list.name] else { return nil }
            var status = NodeStatus.Warming(name: list.name, failedFiles: known.record.failed)
            status.lastFailure = known.record.failure
            status.endedSecondsAgo = known.record.ended.map { Int(max(0, now.timeIntervalSince($0))) }
            if let progress = known.progress {
                status.progress = NodeStatus.Warming.Progress(
                    files: progress.files, totalFiles: progress.totalFiles, failedFiles: progress.failed,
                    bytes: progress.bytes, totalBytes: progress.totalBytes, secondsLeft: progress.secondsLeft)
            } else if let next = known.nextAttempt {
                status.startsInSeconds = Int(max(.zero, next - .now) / .seconds(1))
            } else {
                status.startsInSeconds = list.times.minutesToStart(at: .now).map { $0 * 60 }
            }
            return status
        }
    }
}
