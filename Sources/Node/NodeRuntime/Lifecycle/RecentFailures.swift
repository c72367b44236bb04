import Synchronization

/// Tells which upstreams have failed recently. A circuit breaker cannot, because it stays open until the next request.
final class RecentFailures: Sendable {
    static let lifetime = Duration.seconds(60)

    private struct Failures {
        var count = 0
        var lastIncrease: ContinuousClock.Instant?
    }

    private let lifetime: Duration
    private let upstreams = Mutex<[String: Failures]>([:])

    init(lifetime: Duration = RecentFailures.lifetime) { self.lifetime = lifetime }

    /// Records an upstream's number of failures.
    /// - Returns: whether that number has grown within `lifetime`.
    func update(count: Int, of upstream: String, at now: ContinuousClock.Instant) -> Bool {
        upstreams.withLock { upstreams in
            var failures = upstreams[upstream] ?? Failures()
            if count > failures.count { failures.lastIncrease = now }
            failures.count = count
            upstreams[upstream] = failures
            return failures.lastIncrease.map { now < $0 + lifetime } ?? false
        }
    }
}
