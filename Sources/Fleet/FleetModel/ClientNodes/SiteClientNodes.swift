import Gossip
import Problems

/// A client node of a site, with the site's node that vouches for it.
package struct VouchedClientNode: Sendable, Equatable {
    package let state: ClientNodeState
    /// Unlike `state.presence`, it is unknown if the state may no longer hold.
    package let presence: ClientNodeState.Presence
    package let member: NodeID
    package let memberName: String
    package let lastSeenSeconds: Int?
}

/// Combines what the nodes of one site say about its client nodes. A client node that has moved from one of them to
/// another is in both lists.
package struct SiteClientNodes: Sendable {
    /// One of the site's nodes, and its list.
    package struct Source: Sendable {
        package let member: NodeID
        let name: String
        package let nodes: [ClientNodeState]
        /// Nil if `nodes` is all that the node has.
        package var summary: ClientListSummary?
        /// Whether `nodes` is the list that the node's latest report names.
        package var isCurrent = true
        package var isOnline = true
        package var lastSeenSeconds = 0
        /// The node's clock, in seconds since 1970.
        let time: Int64

        package init(_ member: NodeID, name: String, nodes: [ClientNodeState], time: Int64) {
            self.member = member
            self.name = name
            self.nodes = nodes
            self.time = time
        }

        fileprivate var unlisted: Int { max(0, (summary?.count ?? 0) - nodes.count) }
        var isIncomplete: Bool { !isCurrent || unlisted > 0 }
    }

    /// Sorted by name.
    package let nodes: [VouchedClientNode]
    /// The number of client nodes that are only known to exist.
    package let unlisted: Int
    /// The names of the site's nodes whose lists have not arrived completely, in sorted order.
    let incompleteSources: [String]
    /// Whether one of those lists has runners.
    let mayLackRunners: Bool

    /// - Parameters:
    ///   - isSiteOnline: whether a client node that is switched on would find a node that is online.
    ///   - removed: the keys of removed client nodes, of which a node that is offline cannot know.
    package init(_ sources: [Source], isSiteOnline: Bool, removed: Set<NodeID> = []) {
        var best: [NodeID: VouchedClientNode] = [:]
        for source in sources {
            for state in source.nodes where !removed.contains(state.key) {
                let node = Self.node(state, from: source, isSiteOnline: isSiteOnline)
                if best[state.key].map({ Self.rank(of: $0) < Self.rank(of: node) }) ?? true {
                    best[state.key] = node
                }
            }
        }
        nodes = best.values.sorted { left, right in
            guard left.state.name == right.state.name else { return left.state.name < right.state.name }
            return left.state.key.bytes.lexicographicallyPrecedes(right.state.key.bytes)
        }
        unlisted = sources.reduce(0) { $0 + $1.unlisted }
        let incomplete = sources.filter(\.isIncomplete)
        incompleteSources = incomplete.map(\.name).sorted()
        mayLackRunners = incomplete.contains { $0.summary?.hasRunners == true }
    }

    var isEmpty: Bool { nodes.isEmpty && incompleteSources.isEmpty }

    private static func node(_ state: ClientNodeState, from source: Source, isSiteOnline: Bool)
        -> VouchedClientNode
    {
        // A client node that was off when its node went offline would report to another one if it were on now.
        let holds = source.isCurrent && (state.presence == .off ? isSiteOnline : source.isOnline)
        var age = state.lastSeen.map { Int(max(0, source.time - $0)) }
        if state.presence == .on, source.isCurrent { age = source.lastSeenSeconds }
        return VouchedClientNode(
            state: state, presence: holds ? state.presence : .unknown, member: source.member,
            memberName: source.name, lastSeenSeconds: age)
    }

    /// The node that sees a client node knows best, and otherwise the one that has its later report.
    private static func rank(of node: VouchedClientNode) -> (Int, UInt64) {
        (node.presence == .on ? 1 : 0, node.state.sequence)
    }
}
