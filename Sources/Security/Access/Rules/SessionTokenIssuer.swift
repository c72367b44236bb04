import CSodium
import Gossip
import Support

/// Issues one-hour tokens that clients send instead of their credentials.
///
/// A token is the client's Authorization header, sealed with XChaCha20-Poly1305. The credentials in it are
/// checked on each request, so changing a password invalidates its tokens.
public struct SessionTokenIssuer: Sendable {
    package static let prefix = AccessToken.prefix + "login_"

    /// The purpose of a token. It distinguishes a pull's HEAD requests from those of a push, and restricts
    /// nothing.
    ///
    /// The raw value follows the token's prefix. It is the Base64 form of the nonce's first six bytes, so
    /// that nodes which do not know about purposes accept these tokens too.
    public enum Purpose: String, Sendable {
        case pull = "forpulls"
        case push = "topushes"

        package var prefix: String { SessionTokenIssuer.prefix + rawValue }
    }

    /// The token lifetime in seconds. Some clients do not renew a token until a layer transfer has finished.
    package static let lifetime: Int64 = 3600
    private static let nonceCount = 24
    private static let tagCount = 16

    /// The key for new tokens, followed by earlier ones. Never empty.
    private let keys: @Sendable () -> [[UInt8]]

    /// - Parameter key: 32 bytes shared by all nodes that this node's clients may reach. If nil, a random key
    ///   is used and tokens are valid only for this process.
    public init(key: [UInt8]? = nil) {
        let key = key ?? Blake2b.random(32)
        precondition(key.count == 32, "a key has 32 bytes")
        keys = { [key] }
    }

    /// Follows the rotations of a cluster's secret.
    package init(_ keyring: Watched<ClusterKeyring>) {
        keys = {
            keyring.value.secrets.suffix(2).reversed().map {
                $0.keyedHash("edgenode logins v1", [], count: 32)
            }
        }
    }

    /// - Parameters:
    ///   - header: empty for a client that sent none.
    ///   - now: seconds since 1970.
    package func seal(_ header: String, for purpose: Purpose? = nil, now: Int64) -> String {
        var writer = WireWriter(capacity: 8 + header.utf8.count)
        writer.write(now + Self.lifetime)
        writer.write(header.utf8)
        let mark = purpose.flatMap { Base64.decode($0.rawValue[...]) } ?? []
        let nonce = mark + Blake2b.random(Self.nonceCount - mark.count)
        var sealed = [UInt8](repeating: 0, count: writer.bytes.count + Self.tagCount)
        _ = crypto_aead_xchacha20poly1305_ietf_encrypt(
            &sealed, nil, writer.bytes, UInt64(writer.bytes.count), nil, 0, nil, nonce, keys()[0])
        return Self.prefix + Base64.encode(nonce + sealed)
    }

    /// Returns the header sealed in a token, or nil if the token was not issued with this key or has expired.
    package func open(_ token: String, now: Int64) -> String? {
        guard token.hasPrefix(Self.prefix), let bytes = Base64.decode(token.dropFirst(Self.prefix.count)),
            bytes.count >= Self.nonceCount + Self.tagCount + 8
        else { return nil }
        let sealed = Array(bytes[Self.nonceCount...])
        var opened = [UInt8](repeating: 0, count: sealed.count - Self.tagCount)
        let isOpen = keys().contains { key in
            crypto_aead_xchacha20poly1305_ietf_decrypt(
                &opened, nil, nil, sealed, UInt64(sealed.count), nil, 0, bytes, key) == 0
        }
        var reader = WireReader(opened)
        guard isOpen, let end = try? reader.read(Int64.self), now < end else { return nil }
        return String(decoding: reader.rest, as: UTF8.self)
    }
}
