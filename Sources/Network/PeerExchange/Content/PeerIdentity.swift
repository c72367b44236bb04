package import Gossip

/// An admitted member: its ID, and the zone and roles that its certificate grants.
package struct PeerIdentity: Hashable, Sendable {
    package let id: NodeID
    package let zone: Zone
    package let roles: Roles

    package init(id: NodeID, zone: Zone, roles: Roles) {
        self.id = id
        self.zone = zone
        self.roles = roles
    }

    /// Whether the member may receive private content (docs/reference/clusters.md).
    package var mayHavePrivate: Bool { roles.contains(.private) }

    /// The same member with only the permissions that every member has.
    var withoutRoles: PeerIdentity { PeerIdentity(id: id, zone: zone, roles: []) }
}
