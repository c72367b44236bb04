import Gossip
import Support

/// The reason why a member does not accept a client node. Times are seconds since 1970.
package enum ClientRefusal: Error, Equatable, Sendable {
    case invalidRequest(String)
    case unknownToken
    case revokedToken
    case expiredToken(expires: Int64, now: Int64)
    /// The member's clock is long before the token's creation, so the expiry cannot be judged.
    case clockBehind(issued: Int64, now: Int64)
    case unknownLogin
    case removed(NodeID)
}

/// Decides which tokens and logins of client nodes a member accepts (Sources/Node/client-nodes.md).
package struct ClientAdmissionRules: Sendable {
    /// How far a member's clock may be behind that of a token's issuer, in seconds.
    private static let clockTolerance: Int64 = 86_400

    package let current: ClientAuthority
    /// The authority from before the last key rotation. Its logins stay valid, so that client nodes can renew them.
    package let previous: ClientAuthority?
    private let removed: Set<String>
    private let revokedTokens: Set<String>

    package init(current: ClientAuthority, previous: ClientAuthority? = nil, revocations: ClientRevocations) {
        self.current = current
        self.previous = previous
        removed = Set(revocations.removed)
        revokedTokens = Set(revocations.tokens)
    }

    package func isRemoved(_ key: NodeID) -> Bool { removed.contains("\(key)") }

    /// Returns the login that a request to join gets.
    package func admit(_ request: ClientJoinRequest, now: Int64) throws(ClientRefusal) -> ClientLogin {
        guard let grant = current.grant(from: request.grant) else { throw .unknownToken }
        guard !revokedTokens.contains("\(grant.id)"), !removed.contains("\(grant.id)") else {
            throw .revokedToken
        }
        guard now < grant.expires else { throw .expiredToken(expires: grant.expires, now: now) }
        guard now + Self.clockTolerance >= grant.issued else {
            throw .clockBehind(issued: grant.issued, now: now)
        }
        guard MemberRecord.isName(request.name) else {
            throw .invalidRequest(
                "invalid node name \(QuotedText(request.name)); set node.name to letters, digits, dots and dashes"
            )
        }
        guard let key = request.signer else {
            throw .invalidRequest("the request is not signed by the node's key")
        }
        guard !isRemoved(key) else { throw .removed(key) }
        return ClientLogin(key: key, name: request.name, token: grant.id)
    }

    /// Verifies a bearer token. It does not depend on the time.
    package func verify(login text: String) throws(ClientRefusal) -> ClientLogin {
        guard let login = current.login(from: text) ?? previous?.login(from: text) else {
            throw .unknownLogin
        }
        guard !isRemoved(login.key), !removed.contains("\(login.token)") else { throw .removed(login.key) }
        return login
    }
}
