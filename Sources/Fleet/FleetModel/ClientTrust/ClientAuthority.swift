import Gossip
import Support

/// Issues and verifies the tokens and logins of client nodes (Sources/Fleet/wire-formats.md, "Client nodes").
///
/// All its keys are derived from the secret of a site or cluster, so the members need no shared state.
package struct ClientAuthority: Sendable {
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

    /// - Parameter siteSecret: the secret of an enrolled site, as its profile has it.
    package init(siteSecret: String) throws {
        guard let secret = try ClusterSecret(bytes: Base64URL.decode(siteSecret) ?? []) else {
            throw CommandFailure(.badData, "the site's secret is invalid")
        }
        self.init(secret: secret)
    }

    /// Returns the secret part of a client token.
    package func seal(_ grant: ClientGrant) -> String {
        var writer = WireWriter()
        writer.write(grant.id.bytes)
        writer.write(grant.issued)
        writer.write(grant.expires)
        return seal(writer.bytes, domain: Self.grantDomain)
    }

    /// Returns nil unless this authority has sealed the grant. It may have expired or been revoked.
    package func grant(from text: String) -> ClientGrant? {
        guard var reader = open(text, domain: Self.grantDomain),
            let id = try? InvitationSerial(bytes: Array(reader.readBytes(InvitationSerial.byteCount))),
            let issued = try? reader.read(Int64.self), let expires = try? reader.read(Int64.self)
        else { return nil }
        return ClientGrant(id: id, issued: issued, expires: expires)
    }

    /// Returns a client node's bearer token, which is the same on every member.
    package func seal(_ login: ClientLogin) -> String {
        var writer = WireWriter()
        writer.write(login.key.bytes)
        writer.write(login.token.bytes)
        writer.writeText(login.name)
        return ClientLogin.prefix + seal(writer.bytes, domain: Self.loginDomain)
    }

    /// Returns nil unless this authority has sealed the login. Its node may have been removed.
    package func login(from text: String) -> ClientLogin? {
        guard text.hasPrefix(ClientLogin.prefix),
            var reader = open(String(text.dropFirst(ClientLogin.prefix.count)), domain: Self.loginDomain),
            let key = try? NodeID(bytes: Array(reader.readBytes(NodeID.byteCount))),
            let token = try? InvitationSerial(bytes: Array(reader.readBytes(InvitationSerial.byteCount))),
            let name = try? reader.readText(limit: 63)
        else { return nil }
        return ClientLogin(key: key, name: name, token: token)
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
