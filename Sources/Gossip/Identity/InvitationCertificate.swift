import Support

import struct FoundationEssentials.Date

/// A certificate in which the root grants cluster membership to the holder of an invitation's key
/// (docs/reference/clusters.md).
public struct InvitationCertificate: Hashable, Sendable {
    static let kind: UInt8 = 1

    public let cluster: ClusterID
    /// The invitation's one-time key.
    public let key: NodeID
    public let serial: InvitationSerial
    public let zone: Zone
    public let roles: Roles
    public let issued: Date
    /// The deadline for using the invitation.
    public let joinBy: Date
    /// The end of the membership of the node that used the invitation.
    public let expires: Date
    let encoded: [UInt8]

    /// - Parameter root: the cluster's root key, which signs the certificate.
    public init(
        cluster: ClusterID, key: NodeID, serial: InvitationSerial, zone: Zone, roles: Roles, issued: Date,
        joinBy: Date, expires: Date, root: NodeKey
    ) {
        (self.cluster, self.key, self.serial) = (cluster, key, serial)
        (self.zone, self.roles) = (zone, roles)
        // Signed times are whole seconds.
        (self.issued, self.joinBy, self.expires) = (
            Date(seconds: issued.seconds), Date(seconds: joinBy.seconds), Date(seconds: expires.seconds)
        )
        var writer = WireWriter(capacity: 200)
        writer.write(CertificateFormat.version)
        writer.write(Self.kind)
        writer.write(cluster.bytes)
        writer.write(key.bytes)
        writer.write(serial.bytes)
        writer.write(roles.rawValue)
        writer.write(issued.seconds)
        writer.write(joinBy.seconds)
        writer.write(expires.seconds)
        writer.writeText(zone.text)
        encoded = SignedEnvelope.sign(writer.bytes, with: root)
    }

    /// Decodes a certificate without verifying its signature; see `isSigned(by:)`.
    init(from reader: inout WireReader) throws(WireError) {
        let start = reader.rest
        try CertificateFormat.expect(Self.kind, in: &reader)
        cluster = try ClusterID(from: &reader)
        key = try NodeID(from: &reader)
        serial = try InvitationSerial(from: &reader)
        roles = Roles(rawValue: try reader.read())
        issued = Date(seconds: try reader.read())
        joinBy = Date(seconds: try reader.read())
        expires = Date(seconds: try reader.read())
        zone = try Zone(from: &reader)
        encoded = try reader.finishEnvelope(from: start)
    }

    func isSigned(by root: NodeID) -> Bool { SignedEnvelope(encoded).isSigned(by: root) }

    /// The last moment at which a node may join with this invitation. No node can join with an invitation
    /// that the root issued for an existing member.
    package var deadline: Date { joinBy == issued ? joinBy : serial.sharedUntil ?? joinBy }

    /// The value of `joinBy` in a multi-use invitation. Earlier releases treat such an invitation as
    /// single-use; this value makes them reject all nodes that use it, instead of blocking the first two.
    package static let never = Date(seconds: 86_400)

    /// The encoding used in a join token.
    package var bytes: [UInt8] { encoded }
    /// Decodes a certificate from a join token.
    package init(parsing reader: inout WireReader) throws(WireError) { try self.init(from: &reader) }
}

/// The header shared by invitation and node certificates.
enum CertificateFormat {
    static let version: UInt8 = 1

    static func expect(_ kind: UInt8, in reader: inout WireReader) throws(WireError) {
        let found: UInt8 = try reader.read()
        guard found == version else {
            throw .malformed("certificate version \(found), but this build reads version \(version)")
        }
        guard try reader.read(UInt8.self) == kind else { throw .malformed("wrong certificate type") }
    }
}

extension NodeID {
    package init(from reader: inout WireReader) throws(WireError) {
        guard let id = NodeID(bytes: Array(try reader.readBytes(Self.byteCount))) else { throw .truncated }
        self = id
    }
}

extension Date {
    /// Whole seconds since 1970; earlier dates yield 0.
    package var seconds: UInt64 { UInt64(max(0, timeIntervalSince1970.rounded(.down))) }

    package init(seconds: UInt64) {
        self.init(timeIntervalSince1970: Double(min(seconds, 1 << 50)))
    }
}
