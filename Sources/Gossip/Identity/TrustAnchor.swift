import Support

import struct FoundationEssentials.Date

/// A member listed in the configuration.
public struct StaticMember: Hashable, Sendable {
    public var key: NodeID
    public var zone: Zone
    public var roles: Roles
    /// The node's address as `host:port`.
    public var address: String?

    public init(key: NodeID, zone: Zone = .standard, roles: Roles = [], address: String? = nil) {
        (self.key, self.zone, self.roles, self.address) = (key, zone, roles, address)
    }
}

/// The authority that determines cluster membership.
public enum TrustAnchor: Hashable, Sendable {
    /// Members are the nodes with a certificate chain signed by this key.
    case root(NodeID)
    /// Members are the nodes on this list.
    case members([StaticMember])
}

/// The keys and certificate with which this node authenticates.
public struct ClusterCredentials: Sendable {
    public let key: NodeKey
    /// The cluster's first secret. It keys identifiers and datagrams, which must not change in a rotation.
    public let secret: ClusterSecret
    /// The keys for handshakes, which change while the node runs.
    package let keyring: Watched<ClusterKeyring>
    public let anchor: TrustAnchor
    public let cluster: ClusterID
    /// Nil in a cluster with a static member list.
    public let certificate: NodeCertificate?
    public let zone: Zone
    public let roles: Roles
    /// Identifies this node in datagrams.
    public let tag: NodeTag

    public var id: NodeID { key.id }

    /// Returns the trust with which this node starts.
    package func trust(strictExpiry: Bool) -> Trust {
        var trust = Trust(anchor: anchor, cluster: cluster, strictExpiry: strictExpiry)
        if keyring.value.generation > 0 { trust.roots = keyring.value.roots }
        // Otherwise this node would admit a second user of its own invitation.
        if let certificate { _ = trust.admit(certificate, key: id, now: certificate.joined) }
        return trust
    }

    /// Creates the credentials of a node that joined by invitation.
    /// - Throws: `TrustError` if the certificate belongs to another node or another root.
    public init(
        key: NodeKey, secret: ClusterSecret, root: NodeID, certificate: NodeCertificate
    ) throws(TrustError) {
        try self.init(
            key: key, keyring: ClusterKeyring(root: root, secret: secret), root: root,
            certificate: certificate)
    }

    /// - Parameter root: the cluster's first root.
    package init(key: NodeKey, keyring: ClusterKeyring, root: NodeID, certificate: NodeCertificate)
        throws(TrustError)
    {
        guard certificate.node == key.id else { throw .otherNode }
        cluster = ClusterID(root: root)
        try certificate.verify(root: keyring.roots?.root(for: certificate) ?? root, cluster: cluster)
        (self.key, secret, self.keyring) = (key, keyring.secrets[0], Watched(keyring))
        anchor = .root(root)
        self.certificate = certificate
        (zone, roles) = (certificate.zone, certificate.roles)
        tag = secret.tag(of: key.id)
    }

    /// Creates the credentials of a node on a static member list.
    /// - Throws: `TrustError.notListed` if the node is not on the list.
    public init(key: NodeKey, secret: ClusterSecret, members: [StaticMember]) throws(TrustError) {
        guard let own = members.first(where: { $0.key == key.id }) else { throw .notListed }
        self.key = key
        self.secret = secret
        keyring = Watched(ClusterKeyring(root: nil, secret: secret))
        anchor = .members(members)
        cluster = ClusterID(staticListWith: secret)
        certificate = nil
        (zone, roles) = (own.zone, own.roles)
        tag = secret.tag(of: key.id)
    }
}
