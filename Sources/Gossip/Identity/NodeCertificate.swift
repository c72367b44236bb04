import Support

import struct FoundationEssentials.Date

/// A node's proof of membership: an invitation signed by the root, and the node's key signed with the
/// invitation's key (docs/reference/clusters.md). With the root key they form a chain of three.
public struct NodeCertificate: Hashable, Sendable {
    static let kind: UInt8 = 2
    /// The maximum encoded size in bytes.
    public static let byteLimit = 400

    public let invitation: InvitationCertificate
    public let node: NodeID
    /// The join time, as claimed by the node.
    public let joined: Date
    /// The whole chain below the root.
    public let encoded: [UInt8]

    public var cluster: ClusterID { invitation.cluster }
    public var zone: Zone { invitation.zone }
    public var roles: Roles { invitation.roles }
    public var serial: InvitationSerial { invitation.serial }
    public var expires: Date { invitation.expires }

    /// Returns whether this certificate supersedes another one of the same node. When roles change, the root
    /// issues a new certificate with the same serial. A certificate from a different invitation proves
    /// nothing, because that invitation's key is in its token and can sign for any node.
    func replaces(_ other: NodeCertificate?) -> Bool {
        guard let other else { return false }
        return node == other.node && serial == other.serial
            && invitation.issued > other.invitation.issued
    }

    /// Whether the root issued the certificate to an existing member. No node can join with its invitation.
    package var isRenewal: Bool { invitation.joinBy == invitation.issued }

    /// The lifetime of a certificate in seconds.
    package static let lifetime = 2 * 365 * 86_400.0

    /// Whether a member renewed the certificate without an operator. Such a certificate keeps the date of its predecessor,
    /// and so spans at least one and a half lifetimes.
    package var isAutomaticRenewal: Bool {
        isRenewal && invitation.expires.timeIntervalSince(invitation.issued) > 1.25 * Self.lifetime
    }

    /// - Parameter key: the invitation's key, which signs the certificate and is then discarded.
    public init(invitation: InvitationCertificate, node: NodeID, joined: Date, key: NodeKey) {
        self.invitation = invitation
        self.node = node
        self.joined = Date(seconds: joined.seconds)
        var writer = WireWriter(capacity: 150)
        writer.write(CertificateFormat.version)
        writer.write(Self.kind)
        writer.write(invitation.cluster.bytes)
        writer.write(invitation.serial.bytes)
        writer.write(node.bytes)
        writer.write(joined.seconds)
        encoded = invitation.encoded + SignedEnvelope.sign(writer.bytes, with: key)
    }

    /// Decodes a certificate without verifying its signatures; see `verify`.
    package init(from reader: inout WireReader) throws(WireError) {
        let start = reader.rest
        invitation = try InvitationCertificate(from: &reader)
        try CertificateFormat.expect(Self.kind, in: &reader)
        guard try ClusterID(from: &reader) == invitation.cluster,
            try InvitationSerial(from: &reader) == invitation.serial
        else { throw .malformed("the node certificate does not match the invitation that it contains") }
        node = try NodeID(from: &reader)
        joined = Date(seconds: try reader.read())
        encoded = try reader.finishEnvelope(from: start)
        guard encoded.count <= Self.byteLimit else {
            throw .tooLarge(UInt64(encoded.count), limit: UInt64(Self.byteLimit))
        }
    }

    /// Verifies the cluster ID and the signatures of the root and the invitation. `Trust` checks the validity
    /// times.
    package func verify(root: NodeID, cluster: ClusterID) throws(TrustError) {
        guard invitation.cluster == cluster else { throw .otherCluster(invitation.cluster) }
        guard invitation.isSigned(by: root) else { throw .notSignedByRoot }
        let own = Array(encoded.dropFirst(invitation.encoded.count))
        guard SignedEnvelope(own).isSigned(by: invitation.key) else { throw .notSignedByInvitation }
    }
}
