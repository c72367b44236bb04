import NIOCore
import Support
import Synchronization
import Upstream

/// A client's request for a token, which the node has answered in place of the registry's token service.
package struct DeferredLogin: Sendable, Hashable {
    package var scopes: [String] = []
    /// The user name that docker adds to the request.
    package var account = ""
    /// The `Authorization` header.
    package var authorization: String?
    /// The OAuth 2.0 refresh token that docker stores instead of a password for some registries.
    package var identityToken: String?

    package init() {}

    package var isAnonymous: Bool { authorization == nil && identityToken == nil }
}

/// A registry at its own origin, as a client without edgenode would reach it. Requests carry only that client's
/// credentials.
package final class RealRegistry: Sendable {
    private struct State {
        /// The last response to `/v2/`.
        var ping: (challenges: [String], until: ContinuousClock.Instant)?
        /// `Authorization` headers, by the hash of the login.
        var tokens = ExpiringCache<Digest, String>(limit: 256)
        /// The last failure that took long, so that docker's next attempt does not wait again.
        var outage: (failure: UpstreamFailure, until: ContinuousClock.Instant)?
    }

    private static let authenticationTimeout = TimeAmount.seconds(30)
    private static let pingLifetime = Duration.seconds(60)
    private static let outageLifetime = Duration.seconds(1)

    package let origin: UpstreamOrigin
    private let client: ForwardingClient
    private let trust: ForwardingClient.Trust
    private let state = Mutex(State())

    package init(_ origin: UpstreamOrigin, client: ForwardingClient, trust: ForwardingClient.Trust) {
        self.origin = origin
        self.client = client
        self.trust = trust
    }

    /// Returns the `WWW-Authenticate` headers of `/v2/`, which are empty if the registry needs no authentication.
    package func challenges(deadline: NIODeadline) async throws(UpstreamFailure) -> [String] {
        if let known = state.withLock({ $0.ping }), known.until > .now { return known.challenges }
        var request = ForwardedRequest("GET", UpstreamURL(origin: origin, path: "/v2/"))
        request.deadline = min(deadline, .now() + Self.authenticationTimeout)
        let response = try await send(request, authorization: nil)
        // Reading the body lets the next request use this connection.
        _ = await response.prefix(UpstreamErrorResponse.bodyLimit)
        let challenges = response.status == 401 ? response.values(of: "www-authenticate") : []
        if response.status == 200 || response.status == 401 {
            state.withLock { $0.ping = (challenges, .now + Self.pingLifetime) }
        }
        return challenges
    }

    /// Sends a request with an `Authorization` header, or without one.
    package func send(_ original: ForwardedRequest, authorization: String?) async throws(UpstreamFailure)
        -> ForwardedResponse
    {
        var request = original
        if let authorization { request.headers.append(("Authorization", authorization)) }
        let start = ContinuousClock.now
        if let outage = state.withLock({ $0.outage }), start < outage.until { throw outage.failure }
        do {
            return try await client.send(request, trust: trust)
        } catch {
            if error.isConnectionFailure, request.body == nil, .now - start > Self.outageLifetime {
                state.withLock { $0.outage = (error, .now + Self.outageLifetime) }
            }
            throw error
        }
    }

    /// Authenticates as docker does, and sends a request.
    /// - Throws: `UpstreamFailure.refused` if the token service refuses the login.
    package func send(_ request: ForwardedRequest, as login: DeferredLogin) async throws(UpstreamFailure)
        -> ForwardedResponse
    {
        let challenges = AuthChallenge.parse(try await challenges(deadline: request.deadline))
        guard let bearer = challenges.first(where: { $0.scheme == "bearer" }) else {
            let wantsPassword = challenges.contains { $0.scheme == "basic" }
            return try await send(request, authorization: wantsPassword ? login.authorization : nil)
        }
        let key = Digest(of: login.fields.map(PercentEncoding.encodeQuery).joined(separator: " ").utf8)
        if let cached = state.withLock({ $0.tokens.value(for: key, now: .now) }) {
            let response = try await send(request, authorization: cached)
            guard response.status == 401 else { return response }
            state.withLock { $0.tokens.remove(key) }
            guard request.body == nil else { return response }
        }
        let start = ContinuousClock.now
        let token = try await token(for: login, bearer, deadline: request.deadline)
        let authorization = "Bearer \(token.token)"
        // A request without a scope is `docker login`, which must check the password each time.
        if !login.scopes.isEmpty {
            state.withLock { $0.tokens.set(authorization, for: key, until: start + token.usableFor) }
        }
        return try await send(request, authorization: authorization)
    }

    private func token(for login: DeferredLogin, _ challenge: AuthChallenge, deadline: NIODeadline)
        async throws(UpstreamFailure) -> TokenResponse
    {
        let realm = try BearerRealm(challenge, of: origin.authority, scope: "")
            .asking(for: login.scopes.joined(separator: " "))
        let service = realm.url.origin
        guard service.scheme == .https else {
            throw .unusable(
                upstream: origin.authority, reason: "its token service \(service) does not use TLS")
        }
        var request = login.tokenRequest(to: realm)
        request.deadline = min(deadline, .now() + Self.authenticationTimeout)
        let response = try await send(
            request, authorization: login.identityToken == nil ? login.authorization : nil)
        let body = await response.prefix(Int(TokenResponse.limit))
        guard response.status < 400 else {
            throw .refused(
                UpstreamErrorResponse(
                    upstream: service.authority, status: response.status,
                    contentType: response.values(of: "content-type").first, body: body))
        }
        guard let token = TokenResponse(body) else {
            throw .unusable(upstream: service.authority, reason: "the response contains no token")
        }
        return token
    }
}

extension DeferredLogin {
    /// The values in a fixed order. A missing value is empty.
    package var fields: [String] { [account, authorization ?? "", identityToken ?? ""] + scopes }

    package init?(fields: [String]) {
        guard fields.count >= 3 else { return nil }
        account = fields[0]
        authorization = fields[1].isEmpty ? nil : fields[1]
        identityToken = fields[2].isEmpty ? nil : fields[2]
        scopes = Array(fields[3...])
    }

    fileprivate func tokenRequest(to realm: BearerRealm) -> ForwardedRequest {
        if let identityToken {
            let form = ByteBuffer(string: realm.form(refreshing: identityToken))
            var request = ForwardedRequest(
                "POST", realm.url, headers: [("Content-Type", "application/x-www-form-urlencoded")])
            request.body = (UpstreamRequestBody(form) { nil }, Int64(form.readableBytes))
            return request
        }
        var query = [realm.question.query ?? ""].filter { !$0.isEmpty }
        if !account.isEmpty { query.append("account=\(PercentEncoding.encodeQuery(account))") }
        let url = UpstreamURL(
            origin: realm.url.origin, path: realm.url.path,
            query: query.isEmpty ? nil : query.joined(separator: "&"))
        return ForwardedRequest("GET", url)
    }
}

extension UpstreamFailure {
    fileprivate var isConnectionFailure: Bool {
        switch self {
        case .unreachable, .timeout(_, .connecting, _): true
        default: false
        }
    }
}
