import Gossip
import Support

/// The body of `POST /api/v1/clients/join`. The response is a `ClientProfile`.
package struct ClientJoinRequest: Codable, Sendable, Equatable {
    package static let path = "/api/v1/clients/join"
    package static let byteLimit = 4096

    /// The grant of one part of the `ClientToken`.
    package var grant: String
    package var key: String
    /// A name that `MemberRecord.isName` accepts.
    package var name: String
    /// If true, the member checks the request, records nothing, and returns a profile with an empty login.
    package var dryRun: Bool?
    /// The signature of the grant and the name by `key`, in base64url.
    package var signature: String

    package init(grant: String, key: NodeKey, name: String, dryRun: Bool = false) {
        self.grant = grant
        self.key = "\(key.id)"
        self.name = name
        self.dryRun = dryRun ? true : nil
        signature = Base64URL.encode(key.sign(Self.signedBytes(grant: grant, name: name)))
    }

    /// The node's key, or nil unless it has signed the request.
    package var signer: NodeID? {
        guard let node = try? NodeID(parsing: key), let bytes = Base64URL.decode(signature),
            node.isValid(bytes, of: Self.signedBytes(grant: grant, name: name))
        else { return nil }
        return node
    }

    private static func signedBytes(grant: String, name: String) -> [UInt8] {
        Array("edgenode-client-join-v1\n\(grant)\n\(name)".utf8)
    }
}
