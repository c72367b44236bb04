import Access
import Routing
import Upstream

/// Credentials that authenticate a requester at a registry.
public enum ResolvedCredential: Sendable, Hashable {
    /// Sent to a token service, or to the registry itself if it demands Basic.
    case password(user: String, password: String)
    /// Sent to the registry unchanged.
    case bearer(String)
    /// A refresh token: exchanged for access tokens at a token service
    /// (https://distribution.github.io/distribution/spec/auth/oauth/).
    case identityToken(String)

    /// Returns nil for a value that only says where to find credentials.
    init?(_ credential: RegistryCredential) {
        switch credential {
        case .fixed(let credential): self.init(credential)
        case .identityToken(let token): self = .identityToken(token)
        case .helper, .ecr, .stored, .byPath: return nil
        }
    }

    init(_ credential: UpstreamCredential) {
        switch credential {
        case .basic(let user, let password): self = .password(user: user, password: password)
        case .bearer(let token): self = .bearer(token)
        }
    }
}

/// A cache key that identifies credentials without revealing them.
struct CredentialKey: Hashable, Sendable {
    private let value: KeyedHash.Value?
    /// The key for anonymous requests.
    static let nobody = CredentialKey(value: nil)

    private init(value: KeyedHash.Value?) { self.value = value }

    init(_ login: ResolvedCredential?, hash: KeyedHash) {
        switch login {
        case nil: value = nil
        case .password(let user, let password): value = hash("password", user, password)
        case .bearer(let token): value = hash("bearer", token)
        case .identityToken(let token): value = hash("identity", token)
        }
    }
}
