/// The queues in the two directions of a path, estimated from readings of the remote end's clock (RFC 6817). The
/// clocks need not agree, because only changes count. It is a pure value, and all times are in seconds.
package struct OneWayDelay: Sendable {
    /// The two halves of one round trip. Each includes the offset between the clocks.
    package struct Reading: Equatable, Sendable {
        /// The time in the direction of the transfer.
        package var forward: Double
        package var reverse: Double

        package init(forward: Double, reverse: Double) { (self.forward, self.reverse) = (forward, reverse) }

        fileprivate func lowest(with other: Reading) -> Reading {
            Reading(forward: min(forward, other.forward), reverse: min(reverse, other.reverse))
        }
    }

    /// The lowest times, which stand for empty queues.
    private(set) var base: Reading
    /// The time in the queue of the transfer's direction. It is the lowest of several readings, because
    /// acknowledgments that leave a reverse queue together cause bursts, and a busy CPU delays some readings.
    private(set) var forwardQueue = 0.0
    private var recent: [(reading: Reading, time: Double)] = []
    /// A recent peak of the reverse time.
    private var peak: (reverse: Double, time: Double)?

    init(base: Reading) { self.base = base }

    /// The round trip with empty queues. The offset between the clocks cancels out.
    var baseRoundTrip: Double { max(0, base.forward + base.reverse) }

    /// The longest recent queue in the reverse direction. It is only the variable part of a queue that has never
    /// been seen empty.
    var reverseQueue: Double { peak.map { $0.reverse - base.reverse } ?? 0 }

    mutating func record(_ reading: Reading, now: Double) {
        base = base.lowest(with: reading)
        // A lost packet or a busy CPU delays some readings. Two suffice to show a long queue.
        var reverse = min(reading.reverse, recent.last?.reading.reverse ?? .infinity)
        if reverse - base.reverse < 0.15 {
            reverse = recent.suffix(3).reduce(reverse) { min($0, $1.reading.reverse) }
        }
        if peak.map({ reverse >= $0.reverse || now - $0.time > 20 }) ?? true { peak = (reverse, now) }
        recent = recent.suffix(31).filter { now - $0.time < 5 } + [(reading, now)]
        let roundTrip = reading.forward + reading.reverse
        while recent.count > 4, now - recent[0].time > roundTrip { recent.removeFirst() }
        forwardQueue = max(0, recent.reduce(reading.forward) { min($0, $1.reading.forward) } - base.forward)
    }

    func isCurrent(now: Double) -> Bool { recent.last.map { now - $0.time < 5 } ?? false }

    /// Takes `forward` as the time with an empty queue, although it may exceed earlier ones.
    mutating func rebase(forward: Double) { (base.forward, forwardQueue) = (forward, 0) }
}
