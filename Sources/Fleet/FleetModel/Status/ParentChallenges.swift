import Support

/// Checks that a node receives the replies to the sealed reports that another site delivers, before that site counts as
/// its regional parent. Anyone can record such a report on the way and hand it to any site.
///
/// A reply tells a node from which sequence number to continue. The challenge is such a reply with a number far ahead,
/// which no earlier report has. Nodes of every release answer it, and it needs neither their clock nor saved state.
package struct ParentChallenges: Sendable {
    /// How far a challenge is ahead of the node's sequence number.
    package static let leads: ClosedRange<UInt64> = 1024...8192
    /// Leaves room for the challenges of other head office nodes behind the same load balancer.
    private static let tolerance: UInt64 = 65_536
    private static let lifetime = Duration.seconds(120)

    private struct Route: Hashable {
        let node: String
        let parent: String
    }

    private var proven = ExpiringCache<Route, Bool>(limit: 4 * FleetTable.nodeLimit)
    private var open = ExpiringCache<Route, UInt64>(limit: FleetTable.nodeLimit)

    package init() {}

    /// Returns the sequence number for the reply, or nil if the route is proven and the report can be processed.
    /// - Parameters:
    ///   - latest: the highest sequence number that is recorded for the node.
    ///   - lead: a random number of `leads`.
    package mutating func challenge(
        _ sequence: UInt64, of node: String, through parent: String, latest: UInt64, lead: UInt64,
        now: ContinuousClock.Instant
    ) -> UInt64? {
        let route = Route(node: node, parent: parent)
        if proven.value(for: route, now: now) != nil { return nil }
        if let number = open.value(for: route, now: now) {
            if sequence <= number { return number }
            if sequence - number <= Self.tolerance {
                open.remove(route)
                proven.set(true, for: route, until: now + .seconds(10 * 365 * 86_400))
                return nil
            }
        }
        let number = min(max(sequence, latest), .max / 2) + lead
        open.set(number, for: route, until: now + Self.lifetime)
        return number
    }
}
