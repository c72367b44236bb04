import Gossip
import Upstream

/// A node to which this one reports, and from which it gets rollouts.
package enum Uplink: Hashable, Sendable {
    case parent(Upstream)
    case member(NodeID)
    /// Another node of the site, which passes this node's reports on while its own uplinks are unreachable.
    case neighbor(NodeID)

    package var isNeighbor: Bool { if case .neighbor = self { true } else { false } }

    /// Nil for a member.
    package var upstream: Upstream? { if case .parent(let parent) = self { parent } else { nil } }
}
