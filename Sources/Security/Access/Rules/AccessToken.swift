import Support

/// A secret of 256 random bits that identifies a machine. The node stores only its SHA-256.
///
/// It is sent as a Bearer token or, by clients that support only Basic (netrc, `docker login`), as the
/// password with any user name. Its prefix distinguishes it from registry tokens and user passwords, so that
/// a wrong token is never sent to an upstream.
public struct AccessToken: Hashable, Sendable {
    public static let prefix = "edgenode_"

    /// The name used in rules and logs.
    public var name: String
    public var role: AccessRole
    /// The SHA-256 of the whole secret, including the prefix.
    public var digest: Digest

    /// - Precondition: `digest` is a SHA-256.
    public init(name: String, role: AccessRole, digest: Digest) {
        precondition(digest.algorithm == .sha256, "tokens are kept as their SHA-256")
        self.name = name
        self.role = role
        self.digest = digest
    }

    /// Creates the token for a secret.
    public init(secret: String, name: String, role: AccessRole) {
        self.init(name: name, role: role, digest: Digest(of: secret.utf8))
    }

    /// Generates a secret. It is shown once and never stored.
    public static func newSecret() -> String {
        var generator = SystemRandomNumberGenerator()
        let bytes = (0..<32).map { _ in UInt8.random(in: .min ... .max, using: &generator) }
        return prefix + Hex.encode(bytes)
    }
}
