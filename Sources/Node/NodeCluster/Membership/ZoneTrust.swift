import Gossip
import PeerExchange

/// Whether the other members of a node's zone accept its tags and lists without confirmation.
package enum ZoneTrust: String, Sendable {
    case trusted
    /// An invitation or `edgenode cluster trust --withdraw` has denied the trust.
    case withheld
    /// The member has never been granted the trust.
    case untrusted

    private init(_ roles: Roles, neighborCount: Int) {
        let isTrusted = StatementTrust.trusts(roles, isNeighbor: true, neighborCount: neighborCount)
        self = isTrusted ? .trusted : roles.contains(.untrustedInZone) ? .withheld : .untrusted
    }

    /// - Parameter members: all members, including this node.
    package static func of(_ members: [(node: NodeID, zone: Zone, roles: Roles)]) -> [NodeID: ZoneTrust] {
        let sizes = Dictionary(members.map { ($0.zone, 1) }, uniquingKeysWith: +)
        var result: [NodeID: ZoneTrust] = [:]
        for (node, zone, roles) in members {
            // A member that is alone in its zone is judged as a second member would judge it.
            result[node] = ZoneTrust(roles, neighborCount: max(1, (sizes[zone] ?? 1) - 1))
        }
        return result
    }

    /// The same for a running node, whose gossip decides which departed members count toward its zone's size.
    static func of(_ gossip: GossipService) -> [NodeID: ZoneTrust] {
        let (own, zone, sole) = (gossip.credentials.id, gossip.credentials.zone, gossip.soleNeighbor)
        let members: [(node: NodeID, zone: Zone, roles: Roles)] =
            [(own, zone, gossip.roles)]
            + gossip.members.map { ($0.node, $0.zone, $0.roles) }
        var result = of(members)
        let neighborhood = members.filter { $0.zone == zone }
        for (node, _, roles) in neighborhood where neighborhood.count > 1 {
            let isInPair = sole != nil && (node == own || node == sole)
            result[node] = ZoneTrust(roles, neighborCount: isInPair ? 1 : 2)
        }
        return result
    }
}

extension ClusterSummary {
    /// Returns the names of the members of this node's zone, including this node, that are in the given state.
    package func zoneMembers(_ state: ZoneTrust) -> [String] {
        let neighbors = peers.filter { $0.zone == zone && $0.trust == state.rawValue }
        return ((trust == state.rawValue ? [name ?? node] : []) + neighbors.map { $0.name ?? $0.node })
            .sorted()
    }
}
