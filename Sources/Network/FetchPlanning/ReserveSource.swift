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
        if next.map({ now - $0.since >= Self.delay }) ?? true {
            (shown, next) = (next?.ranges ?? [], (ranges, now))
        }
        return shown
    }
}
