import Bandwidth
import DequeModule
import Support
import Synchronization

/// Limits the number of concurrent large downloads per origin. On a slow link, too many of them would starve
/// each other and all small requests. Further downloads wait in FIFO order, which does not count as a
/// failure.
///
/// A download that has waited too long is admitted above the usual limit, up to a hard limit, because clients
/// abandon requests that make no progress for minutes.
package final class DownloadSlots: Sendable {
    package struct Limits: Sendable {
        var usual = 128
        var most = 512
        var timeout = Duration.seconds(60)

        package init() {}
    }

    /// A slot that is held while a body is downloaded. Releasing the object frees the slot.
    final class DownloadSlot: Sendable {
        private let origin: UpstreamOrigin
        private let slots: DownloadSlots

        fileprivate init(at origin: UpstreamOrigin, of slots: DownloadSlots) {
            (self.origin, self.slots) = (origin, slots)
        }

        deinit { slots.end(at: origin) }
    }

    private struct Waiter {
        let wakeSignal = OneShot<Void>()
        let overdue: ContinuousClock.Instant
    }

    private struct Location {
        var busy = 0
        var waiting: Deque<Waiter> = []

        /// Assigns slots to the eligible waiters in FIFO order.
        mutating func admit(_ limits: Limits, now: ContinuousClock.Instant) -> [OneShot<Void>] {
            var admitted: [OneShot<Void>] = []
            while let first = waiting.first,
                busy < limits.usual || busy < limits.most && first.overdue <= now
            {
                waiting.removeFirst()
                busy += 1
                admitted.append(first.wakeSignal)
            }
            return admitted
        }
    }

    private let limits: Limits
    private let clock: any MonotonicClock
    private let locations = Mutex<[UpstreamOrigin: Location]>([:])

    init(_ limits: Limits, clock: any MonotonicClock) {
        self.limits = limits
        self.clock = clock
    }

    /// Waits for a slot, without a timeout.
    /// - Throws: Only `.cancelled`.
    func acquire(at origin: UpstreamOrigin) async throws(UpstreamFailure) -> DownloadSlot {
        let waiter = Waiter(overdue: clock.now + limits.timeout)
        change(origin) { $0.waiting.append(waiter) }
        do {
            if waiter.wakeSignal.current == nil {
                do {
                    try await waiter.wakeSignal.value(until: waiter.overdue, clock: clock)
                } catch is OneShot<Void>.TimedOut {
                    // The waiter is overdue, so it is admitted if the hard limit allows.
                    change(origin) { _ in }
                }
            }
            try await waiter.wakeSignal.value()
        } catch {
            change(origin) { location in
                if let index = location.waiting.firstIndex(where: { $0.wakeSignal === waiter.wakeSignal }) {
                    location.waiting.remove(at: index)
                } else {
                    location.busy -= 1
                }
            }
            throw .cancelled
        }
        return DownloadSlot(at: origin, of: self)
    }

    private func end(at origin: UpstreamOrigin) { change(origin) { $0.busy -= 1 } }

    private func change(_ origin: UpstreamOrigin, _ body: (inout Location) -> Void) {
        let admitted = locations.withLock { locations in
            var location = locations[origin] ?? Location()
            body(&location)
            let admitted = location.admit(limits, now: clock.now)
            locations[origin] = location.busy == 0 && location.waiting.isEmpty ? nil : location
            return admitted
        }
        for wakeSignal in admitted { wakeSignal.fulfil(()) }
    }
}

extension UpstreamRequest {
    /// Whether the body may occupy a connection for a long time, as layers and module zips do. All other
    /// requests have a small size limit or are known to be small, such as an image configuration.
    var mayBeLong: Bool {
        method == .get && !isProbe && limit > 64 << 20 && Flow.current?.isLarge ?? true
    }

    /// The number of bytes expected in the first read, or nil if unknown.
    var firstBytes: Int64? {
        guard mayBeLong else { return nil }
        let wanted = span.flatMap { span in span.end.map { max(1, $0 - span.start) } }
        return min(Int64(ReceiveBuffer.smallest), wanted ?? .max)
    }
}
