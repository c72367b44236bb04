import Support
import Synchronization
import Upstream

/// Answers the authentication challenges of one registry endpoint with no credentials, Basic, or a token from
/// its token service.
final class EndpointAuthorizer: Sendable {
    /// The authorization for one request.
    struct Permit: Sendable {
        var authorization = UpstreamRequest.Authorization.none
        /// The token in `authorization`, if any, and its service.
        var token: TokenService.Token?
        var realm: BearerRealm?
        /// The reason why the previously named token service returned no token. The request is then sent
        /// without one, to get the registry's current challenge.
        var missing: UpstreamFailure?
        /// Whether the registry has already rejected this new token once.
        var isRepeated = false
    }

    /// The credentials and scope to authorize.
    struct Bearer: Sendable {
        let login: ResolvedCredential?
        let key: CredentialKey
        /// `repository:library/nginx:pull`
        let scope: String
    }

    private struct State {
        var wantsBasic = false
        /// The endpoint's most recent realm, used as the guess for new scopes.
        var realm: BearerRealm?
        /// The realm named for each scope, because services may differ by repository.
        var named = ExpiringCache<String, BearerRealm>(limit: 4096)
        /// The realms of the endpoint's redirect targets, by scope.
        var others = ExpiringCache<String, [UpstreamOrigin: BearerRealm]>(limit: 1024)
    }

    private static let newTokenDelay = Duration.seconds(2)

    private let endpoint: Upstream
    private let trust: CredentialForwardingPolicy
    private let tokens: TokenService
    private let state = Mutex(State())

    init(endpoint: Upstream, trust: CredentialForwardingPolicy, tokens: TokenService) {
        self.endpoint = endpoint
        self.trust = trust
        self.tokens = tokens
    }

    /// Returns the initial authorization based on earlier challenges, which saves a round trip. The connection to
    /// the registry opens while a token is fetched.
    func permit(for bearer: Bearer) async throws(UpstreamFailure) -> Permit {
        if case .bearer(let token) = bearer.login { return try await own(.bearer(token: token)) }
        let (wantsBasic, realm) = state.withLock { state in
            let named = state.named.value(for: bearer.scope, now: .now)
            return (state.wantsBasic, named ?? state.realm?.asking(for: bearer.scope))
        }
        if let realm {
            if tokens.kept(realm, for: bearer.key) == nil, realm.url.origin != endpoint.base.origin {
                tokens.pool.connectAhead(to: endpoint)
            }
            do throws(UpstreamFailure) { return try await permit(realm, for: bearer) } catch {
                guard error != .cancelled else { throw error }
                return Permit(realm: realm, missing: error)
            }
        }
        if wantsBasic, case .password(let user, let password) = bearer.login {
            return try await own(.basic(user: user, password: password))
        }
        return Permit()
    }

    /// Returns the authorization for a retry after a 401 with these challenges, or nil if there is nothing else to try.
    func permit(
        after texts: [String], of used: Permit, for bearer: Bearer
    ) async throws(UpstreamFailure) -> Permit? {
        let challenges = AuthChallenge.parse(texts)
        if let challenge = challenges.first(where: { $0.scheme == "bearer" && $0.parameters["realm"] != nil })
        {
            if case .bearer = bearer.login { return nil }
            let realm = try BearerRealm(challenge, of: endpoint.name, scope: bearer.scope)
            if let missing = used.missing, used.realm == realm { throw missing }
            if let token = used.token, let usedRealm = used.realm {
                // A new token is not valid yet if the registry's clock is behind that of its token service.
                let reason = challenge.parameters["error"]
                if !token.isKept, usedRealm == realm, !used.isRepeated,
                    reason == "invalid_token" || reason == nil && bearer.login != nil
                {
                    do { try await Task.sleep(for: Self.newTokenDelay) } catch { throw .cancelled }
                    var again = used
                    again.isRepeated = true
                    return again
                }
                tokens.drop(token.text, of: usedRealm, for: bearer.key)
                // A new token for the right scope was rejected too.
                if !token.isKept, usedRealm == realm { return nil }
            }
            state.withLock { state in
                state.wantsBasic = false
                state.realm = realm
                state.named.set(realm, for: bearer.scope, until: .now + .seconds(3600))
            }
            return try await permit(realm, for: bearer)
        }
        guard challenges.contains(where: { $0.scheme == "basic" }),
            case .password(let user, let password) = bearer.login
        else { return nil }
        state.withLock { state in
            state.wantsBasic = true
            state.realm = nil
            state.named.remove(bearer.scope)
        }
        let credential = UpstreamCredential.basic(user: user, password: password)
        if used.authorization == .explicit(credential) { return nil }
        return try await own(credential)
    }

    /// Returns the cached tokens for the endpoint's redirect targets.
    func passes(for scope: String) -> [UpstreamOrigin: UpstreamCredential] {
        let others = state.withLock { $0.others.value(for: scope, now: .now) } ?? [:]
        return others.compactMapValues { realm in
            tokens.kept(realm, for: .nobody).map { .bearer(token: $0.text) }
        }
    }

    /// Returns an anonymous token for a redirect target that demands its own. Credentials are never sent
    /// there.
    func pass(
        after refusal: UpstreamErrorResponse, of used: UpstreamCredential?, at location: UpstreamOrigin,
        for scope: String
    ) async throws(UpstreamFailure) -> UpstreamCredential? {
        let challenge = AuthChallenge.parse(refusal.challenges)
            .first { $0.scheme == "bearer" && $0.parameters["realm"] != nil }
        guard let challenge else { return nil }
        let realm = try BearerRealm(challenge, of: location.authority, scope: scope)
        if case .bearer(let token)? = used { tokens.drop(token, of: realm, for: .nobody) }
        let token = try await tokens.token(
            realm, login: nil, key: .nobody, registry: location, isTrusted: false, tls: nil)
        state.withLock { state in
            var others = state.others.value(for: scope, now: .now) ?? [:]
            others[location] = realm
            state.others.set(others, for: scope, until: .now + .seconds(3600))
        }
        return .bearer(token: token.text)
    }

    private func permit(_ realm: BearerRealm, for bearer: Bearer) async throws(UpstreamFailure) -> Permit {
        let rejectionReason = await trust.rejectionReason(to: realm.url)
        if bearer.login != nil, let rejectionReason {
            throw .unusable(
                upstream: endpoint.name,
                reason: "refusing to send credentials to its token service: \(rejectionReason)")
        }
        let token = try await tokens.token(
            realm, login: bearer.login, key: bearer.key, registry: endpoint.base.origin,
            isTrusted: rejectionReason == nil, tls: rejectionReason == nil ? endpoint.tls : nil)
        return Permit(
            authorization: .explicit(.bearer(token: token.text)), token: token, realm: realm)
    }

    /// Returns a permit that sends the credentials directly to the registry.
    private func own(_ credential: UpstreamCredential) async throws(UpstreamFailure) -> Permit {
        if let rejectionReason = await trust.rejectionReason(to: endpoint.base) {
            throw .unusable(
                upstream: endpoint.name, reason: "refusing to send credentials: \(rejectionReason)")
        }
        return Permit(authorization: .explicit(credential))
    }
}
