import Bandwidth
import FoundationEssentials
import Logging
import NodeConfig
import Prefetch
import Selectors
import StatusReport
import Support
import Workloads

/// Warms lists, one at a time, when `WarmPlan` says that they are due.
package final class ScheduledWarming: Sendable {
    /// The parts that a reload replaces.
    package typealias Environment = (
        configuration: NodeConfiguration, parser: PinPattern, content: any ContentService, store: any PinStore
    )

    /// The system clock may be changed at any time, so it is read this often.
    private static let checkInterval = Duration.seconds(5)
    /// The maximum number of failures logged per run.
    private static let loggedFailureLimit = 20

    private let environment: Watched<Environment>
    private let plan = Watched(WarmPlan { WeekTime(unix: Int64($0.timeIntervalSince1970)) })
    private let file: StateFile
    private let logger: Logger
    private let clock: any MonotonicClock
    private let wallClock: @Sendable () -> Date

    private var now: WarmPlan.Time { (wallClock(), clock.now) }
    private var lists: [WarmSettings] { environment.value.configuration.warm }

    /// - Parameter file: the file in which the results of runs are persisted.
    package init(
        _ environment: Environment, file: String, logger: Logger,
        clock: any MonotonicClock = ContinuousClock(), wallClock: @escaping @Sendable () -> Date = { .now }
    ) {
        self.environment = Watched(environment)
        self.file = StateFile(file, mode: 0o666)
        self.logger = logger
        self.clock = clock
        self.wallClock = wallClock
        do {
            let decoder = JSONDecoder()
            decoder.dateDecodingStrategy = .iso8601
            let records = try self.file.read([String: WarmRecord].self, decoder: decoder) ?? [:]
            plan.update { $0.apply(lists, records: records, at: now.date) }
        } catch {
            logger.warning(
                "failed to read the warming history \(file); lists will be warmed at their next scheduled time: \(error)"
            )
        }
        apply(environment)
    }

    /// Applies a reload. A run in progress continues, unless its list has changed, in which case it restarts.
    package func apply(_ environment: Environment) {
        self.environment.update { $0 = environment }
        plan.update { $0.apply(lists, records: $0.records, at: now.date) }
        if !lists.isEmpty { saveRecords() }
    }

    /// The status of each list, or nil if there are no lists.
    package var status: [NodeStatus.Warming]? {
        lists.isEmpty ? nil : lists.compactMap { plan.value.status(of: $0.name, at: now) }
    }

    /// Warms the lists that are due, until the task is cancelled.
    package func run() async {
        await PeriodicTask.run(every: Self.checkInterval, clock: clock) {
            for list in lists where plan.update({ $0.begin(list, at: now) }) { await warm(list) }
        }
    }

    private func warm(_ list: WarmSettings) async {
        let (name, began) = (list.name, now.date)
        let isInWindow = plan.value.mayContinue(name, at: began)
        let summary = isInWindow ? await attempt(list) : nil
        // A stopping node records nothing, so that it resumes the run after a restart.
        if Task.isCancelled { plan.update { $0.update(name, progress: nil) } }
        guard let record = plan.update({ $0.finish(name, began: began, summary: summary, at: now) }) else {
            return
        }
        saveRecords()
        if let summary {
            for failure in summary.failures.prefix(Self.loggedFailureLimit) {
                logger.warning("warming \(name): \(failure)")
            }
            let sums = ["files": "\(record.files)", "failed": "\(record.failed)", "bytes": "\(record.bytes)"]
            logger.notice("warmed \(name)", metadata: sums.mapValues { .string($0) })
        } else if isInWindow {
            logger.notice("paused warming \(name): its time window ended; the next run resumes it")
        }
    }

    /// Fetches a list for as long as the plan allows, and returns nil if the attempt was interrupted.
    private func attempt(_ list: WarmSettings) async -> PrefetchPlan.Summary? {
        logger.notice("warming \(list.name)")
        return await withTaskGroup(of: PrefetchPlan.Summary?.self) { group in
            group.addTask {
                do { return try await self.fetch(list) } catch {
                    return Task.isCancelled ? nil : PrefetchPlan.Summary(failures: ["\(error)"])
                }
            }
            group.addTask { [self] in
                func isOver(_ plan: WarmPlan) -> Bool { !plan.mayContinue(list.name, at: now.date) }
                while !Task.isCancelled, !isOver(plan.value) {
                    _ = try? await plan.wait(within: Self.checkInterval, clock: clock, until: isOver)
                }
                return nil
            }
            let first = await group.next() ?? nil
            group.cancelAll()
            return await group.next()?.flatMap(\.self) ?? first
        }
    }

    private func fetch(_ list: WarmSettings) async throws -> PrefetchPlan.Summary {
        let (configuration, parser, content, store) = environment.value
        var request = try list.request(parser)
        try await request.resolveInferredImages(with: content, parser)
        for warning in request.warnings { logger.warning("warming \(list.name): \(warning.text)") }
        try await request.selectTags(from: content, parser) { logger.info("warming \(list.name): \($0)") }
        var run = PrefetchRun(self.environment.value.content) { event in
            if case .progress(let progress) = event {
                self.plan.update { $0.update(list.name, progress: progress) }
            }
        }
        // An age limit must not remove the listed content between two runs.
        run.options.recordsUse = true
        run.databases = configuration.sumdbs.map(\.name)
        if list.pins { run.pins = try await WarmPins(store, images: request.pins, for: .warmList(list.name)) }
        var summary = try await run.run(request.modules, request.images)
        for file in try await store.missing(of: summary.files) {
            summary.failures.append("\(file.name): fetched, but the store has no space for it")
        }
        return summary
    }

    private func saveRecords() {
        let encoder = JSONEncoder(formatting: [.prettyPrinted, .sortedKeys])
        encoder.dateEncodingStrategy = .iso8601
        do { try file.write(encoder.encode(plan.value.records)) } catch {
            logger.warning(
                "failed to save the warming history to \(file.path); lists may be warmed again after a restart: \(error)"
            )
        }
    }
}
