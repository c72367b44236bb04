import Support

/// A registry login from the configuration of this machine's containerd (docs/kubernetes.md).
///
/// containerd sends a login only to the server that it is configured for, never to a mirror. It sends the login's
/// `proof` to the nodes instead, and a node that has the same login uses it for that request.
package struct ContainerdLogin: Sendable, Equatable, Codable {
    package enum Secret: Sendable, Hashable, Codable {
        case password(user: String, password: String)
        case identityToken(String)
        case bearer(String)
    }

    /// The request header that lists proofs, separated by spaces.
    package static let header = "Edgenode-Login-Proof"

    /// The host of the only server that may receive the secret, with its port unless that is the default.
    package let server: String
    /// The registry to whose pulls the login is limited, if any.
    package let registry: String?
    package let secret: Secret
    /// An Argon2id hash of the server and the secret, which is the same on all machines.
    package let proof: String

    /// Blocks for tens of milliseconds. Returns nil if memory is short.
    package init?(server: String, registry: String?, secret: Secret) {
        // Nodes of different releases must derive the same proof (Sources/Node/wire-formats.md).
        let text =
            switch secret {
            case .password(let user, let password): "basic:\(user):\(password)"
            case .identityToken(let token): "identity:\(token)"
            case .bearer(let token): "bearer:\(token)"
            }
        guard let proof = PasswordHash.derive("\(server) \(text)", salt: Array("edgenode-login-1".utf8))
        else { return nil }
        self.server = server
        self.registry = registry
        self.secret = secret
        self.proof = proof
    }
}
