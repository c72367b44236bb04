import Gossip
import Support

/// The permission to enroll client nodes that a client token carries. Times are seconds since 1970.
package struct ClientGrant: Sendable, Equatable {
    /// The longest time for which a token is valid.
    package static let lifetimeLimit: Int64 = 730 * 86_400

    /// The ID by which the token is listed and revoked.
    package var id: InvitationSerial
    package var issued: Int64
    package var expires: Int64

    package init(id: InvitationSerial = .random(), issued: Int64, expires: Int64) {
        self.id = id
        self.issued = issued
        self.expires = expires
    }

    init(from reader: inout WireReader) throws(WireError) {
        id = try InvitationSerial(from: &reader)
        issued = try reader.read()
        expires = try reader.read()
    }

    var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(id.bytes)
        writer.write(issued)
        writer.write(expires)
        return writer.bytes
    }
}
