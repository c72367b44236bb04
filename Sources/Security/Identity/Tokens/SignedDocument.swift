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
        return SignedEnvelope.sign(body, with: key, domain: Self.domain)
    }

    /// Returns nil unless the signature is valid. The caller decides whether to trust the signer.
    package static func open(_ bytes: [UInt8]) -> (value: Self, signer: NodeID)? {
        let envelope = SignedEnvelope(bytes)
        let body = envelope.body
        guard let signer = NodeID(bytes: Array(body.prefix(NodeID.byteCount))),
            envelope.isSigned(by: signer, domain: domain),
            let value = try? JSONDecoder().decode(Self.self, from: Data(body.dropFirst(NodeID.byteCount)))
        else { return nil }
        return (value, signer)
    }
}

/// What a node gives a person in exchange for a provider's token. It needs no provider to be checked.
package struct LoginToken: SignedDocument {
    package static let domain = "edgenode-login-v1\n"
    package static let prefix = "edgenode_sso_"
    /// A longer token would not fit into the Authorization header once a registry session has wrapped it.
    static let byteLimit = 16 << 10
    /// The same limit at nodes of version 0.3.0.
    static let unpackedByteLimit = 8192
    /// The claims by which an admin may name the user.
    static let nameClaims = ["email", "preferred_username", "upn", "sub"]

    var id: String
    var provider: String
    var issuer: String
    var user: String
    var labels: [String]
    /// Seconds since 1970.
    var issued: Int64
    var expires: Int64

    var name: String { "\(provider)/\(user)" }

    /// Every `PROVIDER/NAME` that refers to the user, in lowercase.
    var aliases: Set<String> {
        let names = [user] + Self.nameClaims.flatMap { labels.values(after: "claim:\(provider)/\($0)=") }
        return Set(names.map { "\(provider)/\($0)".lowercased() })
    }
}

extension [String] {
    /// Returns the rest of each label that has this prefix.
    func values(after prefix: String) -> [String] {
        filter { $0.utf8.starts(with: prefix.utf8) }.map {
            String(decoding: $0.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
        }
    }
}

/// The login tokens that one node has revoked.
package struct LoginRevocations: SignedDocument {
    package static let domain = "edgenode-login-revocations-v1\n"

    enum Subject {
        case token(LoginToken)
        /// All logins so far with one of these names or aliases. The last may be from a node whose clock is ahead.
        case users([String], lastIssued: Int64)
    }

    /// With more single tokens, a logout revokes all logins of its user, so that no user can grow the list at will.
    private static let tokenLimit = 4096
    /// The maximum of `access.login_lifetime`, in seconds.
    private static let longestLifetime: Int64 = 400 * 86_400

    /// Grows with every change.
    var number: Int64 = 0
    /// By token ID: when the token expires.
    var tokens: [String: Int64] = [:]
    /// By `key(ofUser:)`: tokens that were issued up to this time are revoked.
    var users: [String: Int64] = [:]

    /// A hash, because anyone may read the list.
    static func key(ofUser name: String) -> String {
        Base64URL.encode(Array(Digest(of: name.utf8).bytes.prefix(18)))
    }

    /// - Parameter keys: those of the token's name and aliases.
    func covers(_ token: LoginToken, keys: [String]) -> Bool {
        tokens[token.id] != nil || keys.contains { users[$0] ?? .min >= token.issued }
    }

    mutating func revoke(_ subject: Subject, now: Int64) {
        // Entries outlast their tokens by a day, for nodes whose clocks are slow.
        tokens = tokens.filter { $0.value > now - 86_400 }
        users = users.filter { $0.value > now - 86_400 - Self.longestLifetime }
        number = max(number + 1, now)
        switch subject {
        case .token(let token) where tokens.count < Self.tokenLimit: tokens[token.id] = token.expires
        case .token(let token): revokeUser(token.name, until: max(now, token.issued))
        case .users(let names, let lastIssued):
            for name in names { revokeUser(name, until: max(now, lastIssued)) }
        }
    }

    private mutating func revokeUser(_ name: String, until time: Int64) {
        users.merge([Self.key(ofUser: name): time], uniquingKeysWith: max)
    }
}
