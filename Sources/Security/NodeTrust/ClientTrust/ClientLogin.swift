import Gossip
import Support

/// The facts that a client node's login proves.
package struct ClientLogin: Sendable, Equatable {
    /// As with every `edgenode_` token, no release forwards a login that it does not know to an upstream.
    package static let prefix = "edgenode_client_"

    package var key: NodeID
    /// The name under which the node has joined.
    package var name: String
    /// The ID of the token with which it has joined.
    package var token: InvitationSerial

    package init(key: NodeID, name: String, token: InvitationSerial) {
        self.key = key
        self.name = name
        self.token = token
    }

    init(from reader: inout WireReader) throws(WireError) {
        key = try NodeID(from: &reader)
        token = try InvitationSerial(from: &reader)
        name = try reader.readText(limit: 63)
    }

    var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(key.bytes + token.bytes)
        writer.writeText(name)
        return writer.bytes
    }
}
