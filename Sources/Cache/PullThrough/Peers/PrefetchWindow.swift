import Bandwidth
import PeerExchange
import Support
import Synchronization

/// Limits how many bytes are requested from parents ahead of the readers, across all bodies: enough to fill a
/// WAN link with a long round-trip time, but bounded by memory.
package final class PrefetchWindow: Sendable {
    /// The number of bytes of one body that may be requested but unread. It starts small, because a parent
    /// fetches uncached content in order, and makes separate requests for ranges far ahead.
    struct Reach {
        fileprivate var bytes: Int64 = 256 << 10

        /// - Parameter isSoon: whether the part arrived without extra delay.
        mutating func recordArrival(isSoon: Bool) {
            bytes = min(max(isSoon ? bytes * 2 : bytes / 2, 256 << 10), 8 << 20)
        }
    }

    /// The same limit for all bodies together. Each body may always have one part outstanding.
    private static let most: Int64 = 32 << 20

    private struct State {
        var window = LinkWindow()
        var held: Int64 = 0
    }

    private let bandwidth: BandwidthLimiter
    private let clock: any MonotonicClock
    private let state = Mutex(State())

    package init(bandwidth: BandwidthLimiter, clock: any MonotonicClock) {
        self.bandwidth = bandwidth
        self.clock = clock
    }

    /// Returns the next part that may be requested now. The caller must later call `ended` and `read`.
    /// - Parameters:
    ///   - rest: the number of bytes left in the body; nil if unknown.
    ///   - held: the number of the body's bytes that are requested but unread.
    func part(of rest: Int64?, after held: Int64, within reach: Reach) -> LinkWindow.Query? {
        let grain = min(bandwidth.grain, reach.bytes / 4)
        return state.withLock { state in
            let count = min(rest ?? .max, state.window.grain, grain)
            guard
                held == 0
                    || held + count <= reach.bytes && state.held + count <= Self.most
                        && state.window.admits(count)
            else { return nil }
            state.held += count
            return state.window.ask(for: count, now: clock.now)
        }
    }

    /// - Parameter isAnswered: whether the bytes arrived.
    /// - Returns: whether they arrived without extra delay.
    func ended(_ part: LinkWindow.Query, isAnswered: Bool) -> Bool {
        state.withLock { state in
            let now = clock.now
            if isAnswered { state.window.answered(part, now: now) } else { state.window.failed(part) }
            return isAnswered && state.window.isSoon(part, now: now)
        }
    }

    /// Releases `count` bytes that were read or dropped.
    func read(_ count: Int64) { state.withLock { $0.held -= count } }
}
