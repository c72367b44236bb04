import Gossip
import Upstream

/// A node to which this one reports, and from which it gets rollouts.
package enum Uplink: Hashable, Sendable {
    case parent(Upstream)
    case member(NodeID)
    /// Another node of the site, which passes this node's reports on while its own uplinks are unreachable.
    case neighbor(NodeID)
    /// The head office, reached with sealed requests through a regional parent or at one of its own URLs.
    case sealed(Upstream)

    /// Nil for a member.
    package var upstream: Upstream? {
        switch self {
        case .parent(let upstream), .sealed(let upstream): upstream
        case .member, .neighbor: nil
        }
    }

    package var isNeighbor: Bool { if case .neighbor = self { true } else { false } }
    package var isSealed: Bool { if case .sealed = self { true } else { false } }

    /// The name under which the nodes of a site share a session. Nil for a member.
    package var sessionName: String? { upstream.map { (isSealed ? "sealed " : "") + $0.base.description } }
}
