import Gossip
import Support

/// The text that `edgenode site add` prints and `edgenode join` takes (Sources/Fleet/wire-formats.md).
package struct SiteToken: Sendable, Equatable {
    package static let prefix = "edgenode-site-"
    package static let secretLength = 32
    private static let version: UInt8 = 1

    /// The base URL of the head office.
    package var url: String
    /// The SHA-256 of the head office's CA certificate. Nil if it has the operator's own certificate.
    package var fingerprint: Digest?
    package var secret: String

    package init(url: String, fingerprint: Digest?, secret: String) {
        self.url = url
        self.fingerprint = fingerprint
        self.secret = secret
    }

    /// Accepts a token as it was pasted; see `PastedToken`.
    package init(parsing text: String) throws(CommandFailure) {
        let damaged = CommandFailure(.usage, "the site token is incomplete or mistyped; copy it again")
        guard let body = PastedToken.checksummedBody(in: text, prefix: Self.prefix) else { throw damaged }
        guard body.first == Self.version else {
            throw CommandFailure(.usage, "the site token is from a later release; upgrade this node")
        }
        do {
            var reader = WireReader(body.dropFirst())
            url = try reader.readText(limit: 512)
            let hash = Array(try reader.readBlock(limit: SHA256.byteCount))
            fingerprint = hash.isEmpty ? nil : try Digest(.sha256, bytes: hash)
            secret = try reader.readText(limit: 128)
        } catch { throw damaged }
    }

    package var text: String {
        var writer = WireWriter()
        writer.write(Self.version)
        writer.writeText(url)
        writer.writeBlock(fingerprint?.bytes ?? [])
        writer.writeText(secret)
        return PastedToken.checksummedText(of: writer.bytes, prefix: Self.prefix)
    }

    /// Returns the form in which the head office stores a token's secret or a bearer token.
    package static func hash(of secret: String) -> String { Digest(of: secret.utf8).hex }

    /// Returns a secret of 32 characters. That of a site's token begins with a tag of the site, followed by 144 random
    /// bits, so that a node recognizes a new token of its own site without the head office.
    /// - Parameter siteID: nil for an imaging token.
    package static func randomSecret(siteID: String?) -> String {
        let start = siteID.map(tag) ?? Base64URL.encode(Blake2b.random(6))
        return start + Base64URL.encode(Blake2b.random(18))
    }

    /// Returns the secret of the token that an operator's own secret stands for. A token stands for itself.
    package static func secret(supplied text: String) throws(CommandFailure) -> String {
        if let token = try? SiteToken(parsing: text) { return token.secret }
        let supplied = TextDecoding.word(text).filter { !$0.isWhitespace }
        guard supplied.utf8.count >= secretLength else {
            throw CommandFailure(
                .usage,
                "the secret must have at least \(secretLength) characters; create one with: openssl rand -hex 32"
            )
        }
        return Base64URL.encode(
            Array(SHA256.hash(Array("edgenode-site-secret-v1\n\(supplied)".utf8)).prefix(24)))
    }

    /// False also for the site's tokens from release 0.4.0 or from a supplied secret, which have no tag.
    package func isTagged(siteID: String) -> Bool { secret.hasPrefix(Self.tag(siteID: siteID)) }

    private static func tag(siteID: String) -> String {
        Base64URL.encode(Array(SHA256.hash(Array("edgenode-site-tag-v1\n\(siteID)".utf8)).prefix(6)))
    }
}
