import Gossip
import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// A value that a node signs: its node ID, the value as JSON, and a signature over the domain and both.
package protocol SignedDocument: Codable, Sendable {
    static var domain: String { get }
}

extension SignedDocument {
    func signed(by key: NodeKey) -> [UInt8] {
        let body = key.id.bytes + ((try? JSONEncoder().encode(self)) ?? Data())
        return body + key.sign(Array(Self.domain.utf8) + body)
    }

    /// Returns nil unless the signature is valid. The caller decides whether to trust the signer.
    package static func open(_ bytes: [UInt8]) -> (value: Self, signer: NodeID)? {
        let body = Array(bytes.dropLast(NodeKey.signatureByteCount))
        guard let signer = NodeID(bytes: Array(body.prefix(NodeID.byteCount))),
            signer.isValid(Array(bytes.dropFirst(body.count)), of: Array(domain.utf8) + body),
            let value = try? JSONDecoder().decode(Self.self, from: Data(body.dropFirst(NodeID.byteCount)))
        else { return nil }
        return (value, signer)
    }
}

/// What a node gives a person in exchange for a provider's token. It needs no provider to be checked.
package struct LoginToken: SignedDocument {
    package static let domain = "edgenode-login-v1\n"
    package static let prefix = "edgenode_sso_"

    var id: String
    var provider: String
    var user: String
    var labels: [String]
    /// Seconds since 1970.
    var issued: Int64
    var expires: Int64
}

/// The login tokens of one node that are no longer valid.
package struct LoginRevocations: SignedDocument {
    package static let domain = "edgenode-login-revocations-v1\n"

    /// Grows with every change.
    var number: Int64 = 0
    /// By `id:ID` or `user:PROVIDER/NAME`: the time up to which tokens were issued that are revoked.
    var entries: [String: Int64] = [:]

    func covers(_ token: LoginToken) -> Bool {
        entries["id:\(token.id)"] != nil
            || entries["user:\(token.provider)/\(token.user)"] ?? .min >= token.issued
    }
}
