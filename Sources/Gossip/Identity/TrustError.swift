import struct FoundationEssentials.Date

/// The reason why a node is rejected as a member.
public enum TrustError: Error, Hashable, Sendable, CustomStringConvertible {
    case otherCluster(ClusterID)
    case notSignedByRoot
    case notSignedByInvitation
    /// The certificate belongs to another node.
    case otherNode
    case noCertificate
    case notListed
    case expired(Date)
    /// The invitation was used after its deadline.
    case joinedTooLate(Date)
    case revoked(serial: InvitationSerial?)
    /// Another key has already joined with the same invitation.
    case invitationUsed(InvitationSerial)
    /// Two keys claim one invitation, and there is no way to tell which is legitimate.
    case heldBack(InvitationSerial)
    case malformed(String)
    /// An earlier root has signed the certificate, and the last rotation does not name the node.
    case retiredRoot
    /// An earlier root has signed the revocation list after the rotation.
    case retiredList
    /// The two nodes have no protocol version (Sources/Gossip/wire-formats.md) in common.
    case otherProtocols(ClosedRange<UInt8>, own: ClosedRange<UInt8>)

    /// The error code sent in a rejection (Sources/Gossip/wire-formats.md).
    package var code: UInt8 {
        switch self {
        case .otherCluster: 1
        case .notSignedByRoot: 2
        case .notSignedByInvitation: 3
        case .otherNode: 4
        case .noCertificate: 5
        case .notListed: 6
        case .expired: 7
        case .joinedTooLate: 8
        case .revoked: 9
        case .invitationUsed: 10
        case .heldBack: 11
        case .malformed: 12
        case .otherProtocols: 13
        case .retiredRoot, .retiredList: 14
        }
    }

    public var description: String {
        switch self {
        case .otherCluster(let cluster):
            "its certificate belongs to another cluster (\(cluster)); invite it with `edgenode cluster invite`"
        case .notSignedByRoot: "its invitation is not signed by this cluster's root; invite it again"
        case .notSignedByInvitation: "its certificate is not signed with its invitation's key; join again"
        case .otherNode:
            "its certificate was issued for another node's key; a node with a copied data directory must join again"
        case .noCertificate: "it presented no certificate; run `edgenode join` with a token for this cluster"
        case .notListed: "its key is not in the member list; add it as [[cluster.member]] on every node"
        case .expired(let date):
            "\(Self.expiryNotice) \(Self.day(date)); renew it with the cluster's root key"
        case .joinedTooLate(let date):
            "its invitation expired on \(Self.day(date)); invite it again, and check its clock"
        case .revoked(serial: nil):
            "its key is revoked; to readmit the node, remove node.key and cluster/ on it and join with a new "
                + "invitation"
        case .revoked:
            "its invitation is revoked; to readmit the node, remove its cluster/ and join with a new invitation"
        case .invitationUsed(let serial):
            "another node has joined with the same invitation (\(serial)); each node needs its own invitation"
        case .heldBack(let serial):
            "two nodes joined with the same invitation (\(serial)) and both are blocked; revoke it with "
                + "`edgenode cluster revoke \(serial)` and invite the legitimate node again"
        case .retiredList:
            "the revocation list is signed with a root key that had been rotated, so other members ignore it; "
                + "repeat the revocation with the current root key, and remove cluster/revocations on this node"
        case .retiredRoot:
            "its invitation is from before the last key rotation; run `edgenode cluster leave` on it and invite it again"
        case .malformed(let what): "its credentials are invalid: \(what)"
        case .otherProtocols(let its, let own):
            "it supports cluster protocol \(Self.versions(its)), but this node supports \(Self.versions(own)); "
                + "upgrade the older node"
        }
    }

    /// The beginning of the description of `expired`.
    package static let expiryNotice = "its certificate expired on"

    /// Whether the text of a rejection, which may come from a peer, says that a key or an invitation is revoked.
    package static func isRevocation(_ reason: String) -> Bool {
        [Self.revoked(serial: nil), .revoked(serial: .random())].contains { reason.contains($0.description) }
    }

    private static func versions(_ range: ClosedRange<UInt8>) -> String {
        range.count == 1
            ? "version \(range.lowerBound)" : "versions \(range.lowerBound) to \(range.upperBound)"
    }

    package static func day(_ date: Date) -> String { String(date.ISO8601Format().prefix(10)) }
}
