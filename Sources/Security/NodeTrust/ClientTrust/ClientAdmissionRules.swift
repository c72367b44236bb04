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

    /// This member.
    package let signer: ClientSigner
    /// The number of key rotations that the cluster has passed.
    package let generation: Int
    /// The current authority first, and then that from before the last key rotation, whose logins stay valid. Empty
    /// unless the members still accept release 0.6.0.
    package let legacy: [LegacyClientAuthority]
    private var tokenIssuers: Set<NodeID> = []
    private var loginSigners: Set<NodeID> = []
    /// The signers whose signatures have ended with their join token.
    private var expelled: Set<NodeID> = []
    private let removed: Set<String>
    private let revokedTokens: Set<String>

    /// - Parameter secrets: those of the site or cluster, by generation.
    package init(signer: ClientSigner, secrets: [ClusterSecret], revocations: ClientRevocations) {
        self.signer = signer
        generation = secrets.count - 1
        legacy = LegacyClientAuthority.accepted(secrets: secrets, revocations: revocations)
        removed = Set(revocations.removed)
        revokedTokens = Set(revocations.tokens)
    }

    /// Sets whose signatures count. Removing a member does not end them.
    /// - Parameter loginSigners: the present and former trusted members.
    package mutating func accept(tokenIssuers: Set<NodeID>, loginSigners members: [MemberKey]) {
        self.tokenIssuers = tokenIssuers
        loginSigners = Set(members.map(\.node))
        let valid = members.filter { $0.invitation.map(hasEndedSignatures) != true }
        expelled = loginSigners.subtracting(valid.map(\.node))
    }

    /// Nobody knows who has used a reusable token, whereas revoking any other one only removes its member.
    private func hasEndedSignatures(of invitation: InvitationSerial) -> Bool {
        invitation.sharedUntil != nil && removed.contains("\(invitation)")
            || removed.contains("\(ClientSigner.revocationID(of: invitation))")
    }

    package func isRemoved(_ key: NodeID) -> Bool { removed.contains("\(key)") }

    private func hasEndedSignatures(of key: NodeID) -> Bool {
        expelled.contains(key) || removed.contains("\(ClientSigner.revocationID(of: key))")
    }

    /// Returns the login that a request to join gets.
    package func admit(_ request: ClientJoinRequest, now: Int64) throws(ClientRefusal) -> SignedLogin {
        let (grant, issuer) = try grant(from: request.grant)
        guard !revokedTokens.contains("\(grant.id)"), !removed.contains("\(grant.id)"),
            !hasEndedSignatures(of: issuer)
        else { throw .revokedToken }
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
        let login = ClientLogin(key: key, name: request.name, token: grant.id)
        return SignedLogin(login, tokenIssuer: issuer, by: signer)
    }

    private func grant(from text: String) throws(ClientRefusal) -> (ClientGrant, issuer: NodeID) {
        if let grant = legacy.first?.grant(from: text) { return (grant, signer.key.id) }
        guard let signed = SignedGrant(parsing: text, for: signer.tag), signed.generation == generation,
            tokenIssuers.contains(signed.issuer)
        else { throw .unknownToken }
        return (signed.grant, signed.issuer)
    }

    /// Verifies a bearer token, which does not depend on the time. This member signs a login of release 0.6.0 itself.
    package func verify(login text: String) throws(ClientRefusal) -> SignedLogin {
        let signed: SignedLogin
        if let parsed = SignedLogin(parsing: text, for: signer.tag), loginSigners.contains(parsed.signer) {
            signed = parsed
        } else if let login = legacy.compactMap({ $0.login(from: text) }).first {
            signed = SignedLogin(login, tokenIssuer: signer.key.id, by: signer)
        } else {
            throw .unknownLogin
        }
        let login = signed.login
        guard !isRemoved(login.key), !removed.contains("\(login.token)"),
            ![signed.signer, signed.tokenIssuer].contains(where: hasEndedSignatures)
        else { throw .removed(login.key) }
        return signed
    }
}
