import Gossip
import Support

/// The tokens and logins of client nodes in release 0.6.0 (Sources/Fleet/wire-formats.md, "Client nodes").
///
/// All its keys are derived from the secret of a site or cluster, which removed members and old join tokens have too. Only
/// sites and clusters from that release accept it, until the operator revokes it.
package struct LegacyClientAuthority: Sendable {
    /// The ID under which a revocation list has this authority.
    package static let revocationID = InvitationSerial(hashing: Array("edgenode client secret v1".utf8))

    private static let macSize = 16
    private static let textLimit = 256
    private static let grantDomain = "edgenode client grant v1"
    private static let loginDomain = "edgenode client login v1"

    package let tag: ClientTag
    let secret: ClusterSecret

    package init(secret: ClusterSecret) {
        self.secret = secret
        tag = ClientTag(trusted: secret.keyedHash("edgenode client tag v1", [], count: ClientTag.byteCount))
    }

    /// Returns the authorities of the last two generations, the current one first, or none if they are not accepted.
    /// - Parameter secrets: those of the site or cluster, by generation.
    package static func accepted(secrets: [ClusterSecret], revocations: ClientRevocations) -> [Self] {
        guard secrets.first?.isMarked == false, !revocations.removed.contains("\(revocationID)") else {
            return []
        }
        return secrets.suffix(2).reversed().map(Self.init)
    }

    /// Returns the secret part of a client token.
    package func seal(_ grant: ClientGrant) -> String { seal(grant.encoded, domain: Self.grantDomain) }

    /// Returns nil unless this authority has sealed the grant. It may have expired or been revoked.
    package func grant(from text: String) -> ClientGrant? {
        guard var reader = open(text, domain: Self.grantDomain) else { return nil }
        return try? ClientGrant(from: &reader)
    }

    /// Returns a client node's bearer token, which is the same on every member.
    package func seal(_ login: ClientLogin) -> String {
        ClientLogin.prefix + seal(login.encoded, domain: Self.loginDomain)
    }

    /// Returns nil unless this authority has sealed the login. Its node may have been removed.
    package func login(from text: String) -> ClientLogin? {
        guard text.hasPrefix(ClientLogin.prefix),
            var reader = open(String(text.dropFirst(ClientLogin.prefix.count)), domain: Self.loginDomain)
        else { return nil }
        return try? ClientLogin(from: &reader)
    }

    private func seal(_ body: [UInt8], domain: String) -> String {
        Base64URL.encode(body + secret.keyedHash(domain, [body], count: Self.macSize))
    }

    private func open(_ text: String, domain: String) -> WireReader? {
        guard text.utf8.count <= Self.textLimit, let bytes = Base64URL.decode(text),
            bytes.count > Self.macSize
        else { return nil }
        let body = Array(bytes.dropLast(Self.macSize))
        let expected = secret.keyedHash(domain, [body], count: Self.macSize)
        // The comparison takes the same time wherever the first difference is.
        let difference = zip(expected, bytes.suffix(Self.macSize)).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) }
        return difference == 0 ? WireReader(body) : nil
    }
}

extension ClusterSecret {
    /// - Parameter text: the secret of an enrolled site, as its profile has it.
    package static func ofSite(_ text: String) throws -> ClusterSecret {
        guard let secret = try ClusterSecret(bytes: Base64URL.decode(text) ?? []) else {
            throw CommandFailure(.badData, "the site's secret is invalid")
        }
        return secret
    }
}
