import Synchronization

/// A link that sends segments one after another. Senders share it by taking turns.
final class Link: Sendable {
    static let largestSegment = 256 << 10

    /// In bytes per second.
    let rate: Double
    private let freeAt = Mutex(0.0)

    init(rate: Double) { self.rate = rate }

    /// The bytes that a sender sends in one turn.
    var segmentSize: Int { min(Self.largestSegment, max(8 << 10, Int(rate * 0.04))) }

    /// Reserves the link for `count` bytes, and returns the time at which they have been sent.
    func send(_ count: Int, at now: Double) -> Double {
        freeAt.withLock { freeAt in
            // A sender that wakes at the next millisecond has left no gap.
            freeAt = max(freeAt, now - 0.001) + Double(count) / rate
            return freeAt
        }
    }
}
