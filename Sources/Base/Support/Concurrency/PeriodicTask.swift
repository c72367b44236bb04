/// Repeats work in the calling task until that task is cancelled.
///
/// The delay starts when a run ends, so runs never overlap and missed runs are not made up for.
///
/// Every wake-up of an idle process costs CPU time and power, so tasks with regular delays come to run together. See
/// `nextRun`.
package enum PeriodicTask {
    package enum Start: Sendable {
        case immediately, afterInterval
    }

    /// The periods of the shared wake-ups, the longest first.
    private static let periods: [Duration] = [.seconds(2), .seconds(1), .milliseconds(500)]
    private static let origin = ContinuousClock.now

    /// Runs `body` with a fixed delay between runs.
    package static func run(
        every interval: Duration, starting start: Start = .immediately,
        clock: any MonotonicClock = ContinuousClock(), isolation: isolated (any Actor)? = #isolation,
        _ body: () async -> Void
    ) async {
        await run(after: start == .immediately ? nil : interval, clock: clock) {
            await body()
            return interval
        }
    }

    /// Runs `body`, which returns the delay before its next run, or nil to stop.
    /// - Parameter initialDelay: the delay before the first run, if any.
    package static func run(
        after initialDelay: Duration? = nil, clock: any MonotonicClock = ContinuousClock(),
        isolation: isolated (any Actor)? = #isolation, _ body: () async -> Duration?
    ) async {
        var delay = initialDelay
        repeat {
            if let delay { await sleep(for: delay, clock: clock) }
            guard !Task.isCancelled else { return }
            delay = await body()
        } while delay != nil
    }

    /// Returns the timeout for a loop that waits for an event or for its next regular run.
    package static func timeout(_ delay: Duration, clock: any MonotonicClock = ContinuousClock()) -> Duration
    {
        guard clock is ContinuousClock else { return delay }
        let elapsed = origin.duration(to: .now)
        return nextRun(after: delay, from: elapsed) - elapsed
    }

    /// Returns when a delay ends. A multiple of half a second is shortened by at most a tenth, towards a shared wake-up.
    /// - Parameter start: the time since `origin`, like the result.
    static func nextRun(after delay: Duration, from start: Duration) -> Duration {
        let end = start + delay
        guard let period = periods.first(where: { delay.attoseconds % $0.attoseconds == 0 }) else {
            return end
        }
        let excess = Duration(attoseconds: end.attoseconds % period.attoseconds)
        return end - min(excess, delay / 10)
    }

    private static func sleep(for delay: Duration, clock: any MonotonicClock) async {
        guard clock is ContinuousClock else {
            try? await clock.sleep(until: clock.now + delay, tolerance: nil)
            return
        }
        let deadline = origin + nextRun(after: delay, from: origin.duration(to: .now))
        // A loop without a delay must still let other tasks run.
        guard deadline > .now else { return await Task.yield() }
        // Unlike `Task.sleep`, this uses one timer for all tasks with the same deadline.
        try? await OneShot<Void>().value(until: deadline)
    }
}
