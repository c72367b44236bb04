/// Decides when a node looks through its store for items with too few copies. It is a pure value.
package struct ScanSchedule: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// How long a member may be gone before its copies are replaced.
    package static let grace = Duration.seconds(15)
    /// How long the inventory of a member that has started takes to arrive.
    package static let settling = Duration.seconds(8)
    /// Members that come and go hold up scans for at most this long, and then not for half as long.
    private static let holdLimit = Duration.seconds(60)
    /// Unless members change, a node rests this many times as long as its last scan has worked.
    private static let restFactor = 50

    private var due: Instant?
    private var hold: (start: Instant, end: Instant)?
    private var restEnd: Instant?

    package init() {}

    /// When the next scan begins, or nil if none is needed.
    package var next: Instant? { due.map { max($0, hold?.end ?? $0) } }

    /// Until when a running scan waits.
    package var holdEnd: Instant? { hold?.end }

    /// Notes that a member may have dropped content or gained room.
    package mutating func noteChange(now: Instant) { request(at: now + Self.grace) }

    /// Requests a scan at the given time, or after the rest.
    package mutating func request(at time: Instant) {
        let time = max(time, restEnd ?? time)
        due = min(due ?? time, time)
    }

    /// Notes that a member has come or gone. Until `delay` has passed, the inventories would mislead a scan.
    package mutating func noteMembers(delay: Duration, now: Instant) {
        var current = hold.flatMap { now < $0.end + Self.holdLimit / 2 ? $0 : nil } ?? (start: now, end: now)
        // Each change in a quiet zone gets its full delay.
        if current.end < now, current.end < current.start + Self.holdLimit { current.start = now }
        current.end = min(max(current.end, now + delay), current.start + Self.holdLimit)
        hold = current
        due = min(due ?? now + delay, now + delay)
    }

    package mutating func begin() { due = nil }

    /// - Parameter work: the time that the scan took, without pauses and transfers.
    package mutating func end(work: Duration, now: Instant) { restEnd = now + work * Self.restFactor }
}
