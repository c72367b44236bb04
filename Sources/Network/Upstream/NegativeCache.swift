import DequeModule
import Support
import Synchronization

/// Caches an upstream's "not found" responses verbatim for a limited time.
///
/// Only actual responses are cached, never failures to reach the upstream. The cache is bounded and evicts
/// the oldest entry first. It is kept in memory only, so the upstream is queried again after a restart.
package final class NegativeCache: Sendable {
    package typealias Instant = ContinuousClock.Instant

    private struct State {
        var entries: [ReferenceName: (refusal: UpstreamErrorResponse, until: Instant)] = [:]
        var order: Deque<(name: ReferenceName, until: Instant)> = []
        /// The total size of the bodies in `entries`.
        var bytes = 0

        mutating func drop(_ name: ReferenceName) {
            bytes -= entries.removeValue(forKey: name)?.refusal.body.count ?? 0
        }
    }

    /// The maximum total size of cached error bodies in bytes.
    private static let byteLimit = 16 << 20

    private let lifetime: Duration
    private let limit: Int
    private let state = Mutex(State())

    package init(lifetime: Duration, limit: Int) {
        self.lifetime = lifetime
        self.limit = limit
    }

    /// Returns how long to cache "not found" for content that may be about to be published. Clients that wait
    /// for it poll frequently, so the time is proportional to how long the upstream took to respond.
    package static func span(after responseTime: Duration, atLeast least: Duration) -> Duration {
        max(responseTime * 10, least)
    }

    package func refusal(for name: ReferenceName, now: Instant) -> UpstreamErrorResponse? {
        state.withLock { state in
            guard let entry = state.entries[name], now < entry.until else { return nil }
            return entry.refusal
        }
    }

    /// - Parameter duration: The lifetime of this entry, if shorter than the cache's lifetime.
    package func remember(
        _ refusal: UpstreamErrorResponse, for name: ReferenceName, duration: Duration? = nil, now: Instant
    ) {
        state.withLock { state in
            let until = now + min(duration ?? lifetime, lifetime)
            state.drop(name)
            state.entries[name] = (refusal, until)
            state.bytes += refusal.body.count
            state.order.append((name, until))
            while let oldest = state.order.first,
                oldest.until <= now || state.order.count > limit || state.bytes > Self.byteLimit
            {
                state.order.removeFirst()
                // A name that was cached again since then has a later position in the queue.
                if state.entries[oldest.name]?.until == oldest.until { state.drop(oldest.name) }
            }
        }
    }

    package func forget(_ name: ReferenceName) {
        state.withLock { $0.drop(name) }
    }
}
