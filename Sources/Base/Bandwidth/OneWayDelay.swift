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
    /// The lower of the last two readings, because a lost packet or a busy CPU delays a single one.
    private var current: Reading
    private var last: (reading: Reading, time: Double)
    /// A recent peak of the reverse time.
    private var peak: (reverse: Double, time: Double)?

    init(_ reading: Reading, now: Double) { (base, current, last) = (reading, reading, (reading, now)) }

    /// The round trip with empty queues. The offset between the clocks cancels out.
    var baseRoundTrip: Double { max(0, base.forward + base.reverse) }

    /// The longest recent queue in the reverse direction. It is only the variable part of a queue that has never
    /// been seen empty.
    var reverseQueue: Double { peak.map { $0.reverse - base.reverse } ?? 0 }

    mutating func record(_ reading: Reading, now: Double) {
        base = base.lowest(with: reading)
        current = isCurrent(now: now) ? reading.lowest(with: last.reading) : reading
        last = (reading, now)
        if let peak, peak.reverse > current.reverse, now - peak.time < 20 { return }
        peak = (current.reverse, now)
    }

    func isCurrent(now: Double) -> Bool { now - last.time < 5 }

    /// The time in the queue of the transfer's direction.
    var forwardQueue: Double { max(0, current.forward - base.forward) }

    /// Takes `forward` as the time with an empty queue, although it may exceed earlier ones.
    mutating func rebase(forward: Double) { base.forward = forward }
}
