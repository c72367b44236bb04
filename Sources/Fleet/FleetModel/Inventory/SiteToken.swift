import Gossip
import Support

/// The text that `edgenode site add` prints and `edgenode join` takes (docs/internals/wire-formats.md).
package struct SiteToken: Sendable, Equatable {
    package static let prefix = "edgenode-site-"
    private static let version: UInt8 = 1
    private static let checksumSize = 4

    /// The base URL of the head office.
    package var url: String
    /// The SHA-256 of the head office's CA certificate. Nil if it has the operator's own certificate.
    package var fingerprint: Digest?
    package var secret: String

    package init(url: String, fingerprint: Digest?, secret: String = Base64URL.encode(Blake2b.random(24))) {
        (self.url, self.fingerprint, self.secret) = (url, fingerprint, secret)
    }

    package init(parsing text: String) throws(CommandFailure) {
        let text = text.trimmed(of: \.isWhitespace)
        let damaged = CommandFailure(.usage, "the site token is incomplete or mistyped; copy it again")
        guard text.hasPrefix(Self.prefix),
            let bytes = Base64URL.decode(String(text.dropFirst(Self.prefix.count))),
            case let body = Array(bytes.dropLast(Self.checksumSize)), Self.withChecksum(body) == bytes
        else { throw damaged }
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
        return Self.prefix + Base64URL.encode(Self.withChecksum(writer.bytes))
    }

    /// Returns the form in which the head office stores a token's secret or a bearer token.
    package static func hash(of secret: String) -> String { Digest(of: secret.utf8).hex }

    private static func withChecksum(_ body: [UInt8]) -> [UInt8] {
        body + SHA256.hash(body).prefix(checksumSize)
    }
}
