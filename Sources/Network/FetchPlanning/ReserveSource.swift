package import Gossip

/// Delays the ranges that a further source of a download in flight reports (Sources/Cache/sources.md).
///
/// Each follower would otherwise request every piece from the node that has it first, and overload that node. With the
/// delay, it requests only the pieces that its regular sources are late with.
package struct ReserveSource: Sendable {
    /// The number of sources that are not delayed.
    package static let regularCount = 2
    /// The least delay, and the interval between polls.
    package static let delay = Duration.milliseconds(250)

    private var shown: [Range<Int64>] = []
    private var next: (ranges: [Range<Int64>], since: GossipTime)?

    package init() {}

    /// Takes the ranges that the source has now, and returns those that may be requested.
    package mutating func delayed(_ ranges: [Range<Int64>], now: GossipTime) -> [Range<Int64>] {
        if let next {
            // On a slow LAN, each hop from a reserve to a regular source takes up to the time between two pieces.
            let growth = ranges.reduce(0) { $0 + $1.count } - next.ranges.reduce(0) { $0 + $1.count }
            let delay = growth >= 4 * FetchPlan.pieceLength ? Self.delay : .seconds(2)
            guard now - next.since >= delay else { return shown }
        }
        (shown, next) = (next?.ranges ?? [], (ranges, now))
        return shown
    }
}
