import Gossip
import Support

/// A member's key, with the invitation through which it has joined. Revoking either ends the membership.
package struct MemberKey: Hashable, Sendable {
    package let node: NodeID
    /// Nil for the nodes of an enrolled site and of its head office.
    package let invitation: InvitationSerial?

    package init(_ node: NodeID, invitation: InvitationSerial? = nil) {
        self.node = node
        self.invitation = invitation
    }

    package init(_ certificate: NodeCertificate) {
        self.init(certificate.node, invitation: certificate.serial)
    }

    package init(from reader: inout WireReader) throws(WireError) {
        node = try NodeID(from: &reader)
        invitation = InvitationSerial(bytes: Array(try reader.readBlock(limit: InvitationSerial.byteCount)))
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(node.bytes)
        writer.writeBlock(invitation?.bytes ?? [])
        return writer.bytes
    }
}
