import Support
import Upstream

/// Spaces the requests that a sender holds until it has news. The next request follows a held one at once, but a sender
/// that replies immediately causes no busy loop.
package struct LongPoll {
    private let clock: any MonotonicClock
    private let spacing: Duration
    private var next: ContinuousClock.Instant

    package init(clock: any MonotonicClock, spacing: Duration = .milliseconds(20)) {
        self.clock = clock
        self.spacing = spacing
        next = clock.now
    }

    /// Call before each request.
    package mutating func waitForTurn() async throws(UpstreamFailure) {
        if clock.now < next { try? await clock.sleep(until: next, tolerance: nil) }
        if Task.isCancelled { throw .cancelled }
        next = clock.now + spacing
    }
}
