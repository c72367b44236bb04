package import Gossip

/// The rule for whose statement about a mutable name is trusted without a second one (docs/reference/clusters.md).
package enum StatementTrust {
    /// Returns whether a node trusts a member's statement on its own.
    /// - Parameters:
    ///   - roles: the roles in the member's certificate.
    ///   - isNeighbor: whether the member is in the node's zone.
    ///   - neighborCount: the number of other members of the node's zone, reachable or not.
    package static func trusts(_ roles: Roles, isNeighbor: Bool, neighborCount: Int) -> Bool {
        if roles.contains(.resolver) { return true }
        guard isNeighbor, !roles.contains(.untrustedInZone) else { return false }
        // A certificate with neither bit is trusted in a zone of two, where no third node could confirm it.
        return roles.contains(.trustedInZone) || neighborCount == 1
    }
}
