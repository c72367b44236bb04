import OCI
import Support
import Synchronization
import Upstream

/// Fetches access tokens and caches them until they expire. Callers that need the same token share one
/// request.
final class TokenService: Sendable {
    /// A token and where it came from.
    struct Token: Sendable, Equatable {
        let text: String
        /// Whether the token came from the cache. If the registry rejects such a token, a new one is
        /// requested.
        var isKept: Bool
    }

    private struct Key: Hashable {
        let realm: BearerRealm
        let login: CredentialKey
    }

    private struct State {
        var tokens = ExpiringCache<Key, String>(limit: 4096)
        var realms: Set<UpstreamURL> = []
    }

    /// The maximum number of token services; further ones are rejected. Artifactory has one for each
    /// repository.
    private static let realmsAtMost = 1024

    let pool: UpstreamPool
    private let inFlight = SingleFlight<Key, Result<String, UpstreamFailure>>()
    private let state = Mutex(State())

    init(pool: UpstreamPool) { self.pool = pool }

    /// Returns a cached token.
    func kept(_ realm: BearerRealm, for login: CredentialKey) -> Token? {
        state.withLock { $0.tokens.value(for: Key(realm: realm, login: login), now: .now) }
            .map { Token(text: $0, isKept: true) }
    }

    /// Removes a token that a registry rejected.
    func drop(_ token: String, of realm: BearerRealm, for login: CredentialKey) {
        let key = Key(realm: realm, login: login)
        state.withLock { state in
            if state.tokens.value(for: key, now: .now) == token { state.tokens.remove(key) }
        }
    }

    /// Returns a cached token or requests a new one.
    /// - Parameters:
    ///   - registry: the registry that named the realm.
    ///   - isTrusted: whether the realm belongs to the registry. Other realms are checked against the
    ///     redirect rules, because a registry can name any address.
    ///   - tls: the registry's additional TLS settings.
    func token(
        _ realm: BearerRealm, login: ResolvedCredential?, key credentialKey: CredentialKey,
        registry: UpstreamOrigin,
        isTrusted: Bool, tls: UpstreamTLS?
    ) async throws(UpstreamFailure) -> Token {
        if let kept = kept(realm, for: credentialKey) { return kept }
        let key = Key(realm: realm, login: credentialKey)
        guard isKnown(realm.url) else {
            throw .unusable(
                upstream: registry.authority,
                reason:
                    "the registry's authentication challenges name more than \(Self.realmsAtMost) token services"
            )
        }
        let answer: Result<String, UpstreamFailure>
        do {
            (answer, _) = try await inFlight.run(key) {
                await self.fetch(key, login: login, foreignTo: isTrusted ? nil : registry, tls: tls)
            }
        } catch {
            throw .cancelled
        }
        return Token(text: try answer.get(), isKept: false)
    }

    private func isKnown(_ realm: UpstreamURL) -> Bool {
        state.withLock { state in
            if state.realms.contains(realm) { return true }
            guard state.realms.count < Self.realmsAtMost else { return false }
            state.realms.insert(realm)
            return true
        }
    }

    private func fetch(
        _ key: Key, login: ResolvedCredential?, foreignTo registry: UpstreamOrigin?, tls: UpstreamTLS?
    ) async -> Result<String, UpstreamFailure> {
        let realm = key.realm
        precondition(registry == nil || login == nil, "a login goes to trusted realms only")
        let service = Upstream(base: realm.publicBase, tls: tls)
        var request = UpstreamRequest(
            realm.question, limit: TokenResponse.limit, accept: ["application/json"], authorization: .none)
        switch login {
        case .password(let user, let password):
            request.authorization = .explicit(.basic(user: user, password: password))
        case .identityToken(let token):
            request.url = UpstreamURL(origin: realm.url.origin, path: realm.url.path)
            request.method = .form(realm.form(refreshing: token))
        case .bearer, nil: break
        }
        (request.redirectedFrom, request.isOfTokenService) = (registry, registry != nil)
        let start = ContinuousClock.now
        do {
            let bytes = try await pool.whole(request, from: service).bytes
            guard let answer = TokenResponse(bytes) else {
                throw UpstreamFailure.unusable(
                    upstream: service.name, reason: "the response contains no token")
            }
            state.withLock { state in
                state.tokens.set(answer.token, for: key, until: start + answer.usableFor)
            }
            return .success(answer.token)
        } catch let failure as UpstreamFailure {
            return .failure(Self.translation(of: failure, login))
        } catch {
            return .failure(.cancelled)
        }
    }

    /// Translates a token service's failure. Its 404 or 400 says nothing about images, only that it refused.
    private static func translation(of failure: UpstreamFailure, _ login: ResolvedCredential?)
        -> UpstreamFailure
    {
        guard case .refused(let refusal) = failure, (400..<500).contains(refusal.status) else {
            return failure
        }
        var status = refusal.status
        // An expired refresh token (RFC 6749, section 5.2).
        if status == 400, case .identityToken? = login { status = 401 }
        // Some services respond like this to a request without credentials.
        if status == 400, login == nil { status = 401 }
        switch status {
        case 401, 403:
            // The body is not in the registry's error format, but counts as the registry's response. A web
            // page comes from someone else.
            let isPage = refusal.contentType.map(ManifestType.essence) == "text/html"
            if isPage { return failure }
            var said = UpstreamErrorResponse(upstream: refusal.upstream, status: status)
            said.authenticated = login != nil
            return .refused(said)
        case 429: return failure
        default:
            return .unusable(
                upstream: refusal.upstream,
                reason: "\(UpstreamFailure.tokenRejectionReason) \(refusal.status)")
        }
    }
}
