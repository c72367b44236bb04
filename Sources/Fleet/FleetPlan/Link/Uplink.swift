import Gossip
import Upstream

/// A node to which this one reports, and from which it gets rollouts.
package enum Uplink: Hashable, Sendable {
    case parent(Upstream)
    case member(NodeID)

    /// Nil for a member.
    package var upstream: Upstream? { if case .parent(let parent) = self { parent } else { nil } }
}
