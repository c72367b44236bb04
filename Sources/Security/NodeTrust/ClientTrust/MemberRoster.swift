import Gossip

/// The part of a `ClientProfile` from which a client node learns whom to trust.
package struct MemberRoster: Codable, Sendable, Equatable {
    /// The most members, and the most certificates of untrusted ones.
    package static let limit = 256

    package var tag: ClientTag
    /// The cluster's first root key. Nil at an enrolled site.
    package var root: WireText<NodeID>?
    package var rotations: [WireText<KeyRotation>] = []
    /// The trusted members of all zones, those of the sender's first. A site's list begins with its head office.
    package var members: [WireText<MemberKey>] = []
    package var revocations: WireText<RevocationList>?
    /// The certificates with which the root has withdrawn the trust from members.
    package var withdrawals: [WireText<NodeCertificate>] = []
    /// Whether the members still accept what `LegacyClientAuthority` derives from their secret.
    package var acceptsLegacy = false

    package init(tag: ClientTag) { self.tag = tag }
}

extension Roles {
    /// Whether client nodes must not use a member with these roles. A member of a cluster from release 0.5.0 has been
    /// neither granted nor denied the trust, and is used.
    package var isTrustWithheld: Bool { contains(.untrustedInZone) && !contains(.resolver) }
}
