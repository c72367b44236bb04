/// Repeats work in the calling task until that task is cancelled.
///
/// The delay starts when a run ends, so runs never overlap and missed runs are not made up for.
package enum PeriodicTask {
    package enum Start: Sendable {
        case immediately, afterInterval
    }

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
            if let delay { try? await clock.sleep(until: clock.now + delay, tolerance: nil) }
            guard !Task.isCancelled else { return }
            delay = await body()
        } while delay != nil
    }
}
