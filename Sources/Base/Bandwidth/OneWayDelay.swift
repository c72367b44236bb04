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
    private var recent: [(reading: Reading, time: Double)]

    init(_ reading: Reading, now: Double) {
        base = reading
        recent = [(reading, now)]
    }

    mutating func record(_ reading: Reading, now: Double) {
        base = base.lowest(with: reading)
        recent = recent.suffix(1) + [(reading, now)]
    }

    /// Returns the time spent in each direction's queue, or nil if the readings are too old. The lower of two
    /// readings counts, because a lost packet or a busy CPU delays a single one.
    func queues(now: Double) -> Reading? {
        guard let first = recent.first, let last = recent.last, now - last.time < 5 else { return nil }
        let current = now - first.time < 10 ? first.reading.lowest(with: last.reading) : last.reading
        return Reading(
            forward: max(0, current.forward - base.forward), reverse: max(0, current.reverse - base.reverse))
    }

    /// Takes `forward` as the time with an empty queue, although it may exceed earlier ones.
    mutating func rebase(forward: Double) { base.forward = forward }
}
