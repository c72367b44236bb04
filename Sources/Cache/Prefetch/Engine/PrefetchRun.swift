import GoModule
import OCI
import Support

/// Fetches modules and images through a `ContentService`, a few items at a time. Warming, rollouts and `[keep]` all
/// use it.
package struct PrefetchRun: Sendable {
    typealias Item = PrefetchPlan.Item
    typealias Outcome = PrefetchPlan.Outcome

    package enum Event: Sendable {
        case progress(WarmProgress)
        /// A failure or a warning.
        case problem(String)
    }

    private let currentContent: @Sendable () -> any ContentService
    var content: any ContentService { currentContent() }
    let report: @Sendable (Event) -> Void
    /// Revalidation bypasses a "not found" that was cached just before the content was published.
    package var options = FetchOptions(revalidates: true)
    /// The pins to create, or nil to pin nothing.
    package var pins: WarmPins?
    /// The checksum databases whose records clients will request.
    package var databases: [String] = []
    /// The most attempts for an item whose transfer is interrupted.
    var attempts = 4
    var waitsForRateLimits = true
    /// Returns whether to start no further items.
    var givesUp: @Sendable (PrefetchPlan.Summary) -> Bool = { _ in false }
    var clock: any MonotonicClock = ContinuousClock()
    private let concurrency: Int
    private let received = Watched(Int64(0))

    /// - Parameter content: evaluated for each fetch, so that a long run can follow a configuration reload.
    package init(
        _ content: @autoclosure @escaping @Sendable () -> any ContentService, concurrency: Int = 4,
        report: @escaping @Sendable (Event) -> Void
    ) {
        currentContent = content
        self.concurrency = concurrency
        self.report = report
    }

    /// - Throws: if the run is canceled or a pin cannot be changed. The content fetched so far stays cached.
    package func run(_ modules: WarmList, _ images: ImageList = ImageList()) async throws
        -> PrefetchPlan.Summary
    {
        var plan = PrefetchPlan(modules, images)
        try await fetchItems(of: &plan)
        // Only the complete module graph determines these versions.
        plan.modules.addSelectedZips()
        try await fetchItems(of: &plan)
        for name in databases where try await optional(.sumDB(name: name, .supported)) != nil {
            plan.modules.addSums(in: name)
        }
        try await fetchItems(of: &plan)
        try await pins?.keepGraph(among: plan.summary.files, besides: plan.modules.modules)
        await pins?.finish()
        for image in plan.images.limited.map(\.description).sorted() {
            let (count, size) = (ImageGraph.Limits.referrers, ImageGraph.Limits.attachmentBytes >> 20)
            report(
                .problem(
                    "\(image): skipped attachments beyond the last \(count) or over \(size) MiB; name them by digest to fetch them"
                ))
        }
        var summary = plan.summary
        summary.missingToolchains = plan.modules.missingToolchains
        return summary
    }

    /// Fetches the plan's items and those that they lead to.
    func fetchItems(of plan: inout PrefetchPlan) async throws {
        try await withThrowingTaskGroup(of: (Item, Outcome)?.self) { group in
            defer { group.cancelAll() }
            var running = 0
            group.addTask { nil }
            while let event = try await group.next() {
                try Task.checkCancellation()
                if let (item, outcome) = event {
                    running -= 1
                    if let problem = plan.record(outcome, of: item) { report(.problem(problem)) }
                } else {
                    // Large layers take a long time, so a timer updates the progress while no item finishes.
                    group.addTask {
                        try? await clock.sleep(for: .milliseconds(500))
                        return nil
                    }
                }
                while running < concurrency, !givesUp(plan.summary), let item = plan.next() {
                    group.addTask { (item, try await fetchPinned(item)) }
                    running += 1
                }
                report(.progress(plan.progress(received: received.value, at: clock.now)))
                if running == 0 { break }
            }
        }
    }

    private func fetchPinned(_ item: Item) async throws -> Outcome {
        if case .module(.file(let module, .zip)) = item { try await pins?.keep(module) }
        let outcome = try await fetchRetrying(item)
        switch (item, outcome) {
        case (.image(.manifest(let image)), .manifest(_, _, let digest)):
            // While the upstream is down, a tag may be served as an older image than its current target,
            // which is what the pin would keep.
            guard try await pins?.keep(image) == true,
                case .manifest(_, _, let pinned) = try await fetchRetrying(item), pinned != digest
            else { break }
            try await pins?.release(image)
            return .failed(
                ContentFailure(
                    .unavailable, "not pinned: the tag has moved to \(pinned), which is not cached"))
        case (.module(.file(let module, .zip)), .failed): try await pins?.release(module)
        default: break
        }
        return outcome
    }

    /// Waits through short rate limits, and retries interrupted transfers. The node resumes its download where it stopped.
    private func fetchRetrying(_ item: Item) async throws -> Outcome {
        var (attempt, furthest) = (1, Int64(0))
        var rateLimit = RateLimitWait()
        while true {
            let offset = Watched(Int64(0))
            do throws(ContentFailure) {
                return try await fetch(item) { count in
                    offset.update { $0 += count }
                    received.update { $0 += count }
                }
            } catch {
                try Task.checkCancellation()
                if error.kind == .cancelled { throw error }
                if waitsForRateLimits, offset.value == 0, let pause = rateLimit.pause(after: error) {
                    try await clock.sleep(for: pause)
                    continue
                }
                guard attempt < attempts,
                    error.isInterruption || error.kind == .unavailable && offset.value > 0
                else { return .failed(error) }
            }
            received.update { $0 -= offset.value }
            // Reset the attempt count if the body got further than before. A body that fails verification
            // ends at the same offset each time.
            attempt = offset.value - furthest > 1 << 20 ? 1 : attempt + 1
            furthest = max(furthest, offset.value)
            try await clock.sleep(for: .milliseconds(250 * attempt))
        }
    }
}
