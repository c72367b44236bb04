import Gossip

/// Checks that a node receives the replies to the sealed reports that another site delivers, before that site counts as
/// its regional parent. Anyone can record such a report on the way and hand it to any site.
///
/// A reply tells a node from which sequence number to continue. The challenge is such a reply with a number that is
/// derived from the delivering site, so the answer proves no other route. Nodes of every release answer it, every head
/// office node can check the answer, and it needs neither a clock nor saved state.
package struct ParentChallenges: Sendable {
    /// The challenges of one route are this far apart. A report answers one by chance with a probability of 2 in a million.
    private static let period: UInt64 = 1 << 22
    /// A node numbers its reports to all of its uplinks together, so the answer may skip a few numbers.
    private static let answers: ClosedRange<UInt64> = 1...8

    /// By the node's key: the sites through which it has answered a challenge.
    private var proven: [String: Set<String>] = [:]

    package init() {}

    /// Returns the sequence number for the reply, or nil if the route is proven and the report can be processed.
    /// - Parameter latest: the highest sequence number that is recorded for the node.
    package mutating func challenge(
        _ sequence: UInt64, of node: String, through parent: String, latest: UInt64
    )
        -> UInt64?
    {
        if proven[node]?.contains(parent) == true { return nil }
        let hash = Blake2b.hash(Array("edgenode-parent-v1\n\(node)\n\(parent)".utf8), count: 16)
        let offset = hash.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        if sequence > latest, Self.answers.contains((sequence &- offset) % Self.period) {
            proven[node, default: []].insert(parent)
            return nil
        }
        let highest = max(sequence, latest)
        return highest &+ Self.period &- (highest &- offset) % Self.period
    }
}
