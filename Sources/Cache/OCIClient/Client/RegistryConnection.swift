import Access
import ChunkStore
import Logging
import OCI
import Routing
import Support
import Synchronization
import Upstream

/// The node's state for one upstream registry: endpoints, credentials, rate limits, repository visibility and
/// blob redirects.
package final class RegistryConnection: Sendable {
    /// A server that serves the registry.
    package struct Endpoint: Sendable {
        package let upstream: Upstream
        let authorizer: EndpointAuthorizer
        /// Whether the endpoint may serve other registries too. If so, requests name the intended registry,
        /// and a response that names a registry must name the same one. A parent's responses must always name
        /// it.
        let servesMany: Bool
    }

    /// A response, with the endpoint and credentials that produced it.
    struct Reply: Sendable {
        var answer: UpstreamResponse
        let access: Visibility
        let endpoint: Endpoint
        let login: ResolvedCredential?
    }

    package struct Location: Hashable {
        package let repository: RepositoryName
        package let endpoint: String

        package init(_ repository: RepositoryName, at endpoint: Endpoint) {
            (self.repository, self.endpoint) = (repository, endpoint.upstream.name)
        }
    }

    package let upstream: RegistryUpstream
    package let endpoints: [Endpoint]
    package let limits = RateLimitTracker()
    /// The names of the endpoints whose responses show that they are nodes.
    let nodes = Mutex<Set<String>>([])
    let targets = RedirectTargets()
    package let pool: UpstreamPool
    package let logins: RepositoryCredentials
    private let hash: KeyedHash
    /// Tracked per endpoint, because a mirror may serve anonymously what the origin restricts.
    let classes = AnonymousAccessCache<Location>(publicFor: .seconds(300), privateFor: .seconds(600))
    package let metrics: RegistryMetrics
    package let logger: Logger
    let containerdLogins: ContainerdLogins

    /// - Parameter credentials: the reloadable source of the node's credentials, if they may change.
    /// - Throws: `UpstreamClientError` naming an unusable PEM file.
    init(
        _ upstream: RegistryUpstream, credentials: RegistryCredentials?, pool: UpstreamPool,
        tokens: TokenService, hash: KeyedHash, resolver: any HostResolver, metrics: RegistryMetrics,
        containerdLogins: ContainerdLogins, logger: Logger
    ) throws(UpstreamClientError) {
        self.upstream = upstream
        self.pool = pool
        self.hash = hash
        self.metrics = metrics
        self.logger = logger
        self.containerdLogins = containerdLogins
        // New credentials must wait for the reload that removes containerd's mirrors.
        logins = RepositoryCredentials(
            upstream.credential, at: upstream.host, files: upstream.mirrors.isEmpty ? credentials : nil,
            transport: pool.transport, logger: logger)
        endpoints = try upstream.locations().map { location in
            Endpoint(
                upstream: location,
                authorizer: EndpointAuthorizer(
                    endpoint: location, trust: CredentialForwardingPolicy(upstream, resolver: resolver),
                    tokens: tokens),
                servesMany: location.isParent || !upstream.isOwn(location.base))
        }
    }

    func key(_ login: ResolvedCredential?) -> CredentialKey { CredentialKey(login, hash: hash) }

    /// Returns the repository's name at the parents, or nil if the registry is queried directly.
    func parentName(of repository: RepositoryName) -> String? {
        upstream.parents.isEmpty ? nil : upstream.path(atParent: repository)
    }

    /// Returns the credentials for an identity, or nil for an anonymous request.
    package func login(of identity: UpstreamIdentity, for repository: RepositoryName) async
        -> ResolvedCredential?
    {
        switch identity {
        case .anonymous: nil
        case .node: await logins.logins(for: repository).own()
        case .client(let credential): upstream.passesCredentials ? ResolvedCredential(credential) : nil
        }
    }

    /// - Throws: a refusal if the node's client certificate would give another identity access to the
    ///   registry.
    package func admit(_ identity: UpstreamIdentity) throws(UpstreamFailure) {
        guard upstream.wantsCertificate, identity != .node else { return }
        throw .refused(UpstreamErrorResponse(upstream: upstream.host.text, status: 401))
    }

    /// Tries the endpoints in order, moving on after any failure except a denial.
    func send(
        _ request: UpstreamRegistryRequest, _ login: ResolvedCredential?, at locations: [Endpoint]
    ) async throws(UpstreamFailure) -> (UpstreamResponse, Endpoint) {
        var failure: UpstreamFailure?
        for endpoint in endpoints(accepting: login, among: locations) {
            do throws(UpstreamFailure) {
                return (try await send(request, login, to: endpoint), endpoint)
            } catch {
                if error.isDenial || error == .cancelled { throw error }
                failure = error
            }
        }
        throw failure ?? .unreachable(upstream: upstream.host.text, reason: "no endpoint is configured")
    }

    /// Sends a request to one endpoint and answers its challenges. An expired token is replaced once.
    func send(
        _ registryRequest: UpstreamRegistryRequest, _ login: ResolvedCredential?, to endpoint: Endpoint
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        let login = try resolve(login, at: endpoint)
        let key = key(login)
        try limits.check(registryRequest.kind, key, at: endpoint.upstream.name)
        let bearer = EndpointAuthorizer.Bearer(login: login, key: key, scope: registryRequest.scope)
        var permit = try await endpoint.authorizer.permit(for: bearer)
        var passes = endpoint.authorizer.passes(for: registryRequest.scope)
        var opened: Set<UpstreamOrigin> = []
        var challenges = 0
        var isSentAnew = false
        while true {
            var request = registryRequest.request(
                at: endpoint.upstream.base, namespace: endpoint.servesMany ? upstream.host : nil,
                as: parentName(of: registryRequest.repository),
                isAPIRoot: upstream.apiRoots.contains(endpoint.upstream.base))
            if endpoint.servesMany, let tag = registryRequest.tag,
                let repository = try? Repository(upstream.host, registryRequest.repository),
                upstream.freshFor(repository, tag) == .zero
            {
                request.ownHeaders["Cache-Control"] = "no-cache"
            }
            // One of containerd's mirrors may be a node that leads back to this one.
            if upstream.mirrors.contains(endpoint.upstream.base) {
                request.via = pool.localHop.map(RequestChain.current.via)
            }
            request.authorization = endpoint.upstream.isParent ? .configured : permit.authorization
            request.passes = passes
            do throws(UpstreamFailure) {
                let answer = try await get(request, from: endpoint)
                limits.succeeded(registryRequest.kind, key, at: endpoint.upstream.name)
                if answer.metadata.landing == nil {
                    noteLimit(answer.metadata.rateLimit, registryRequest.kind)
                }
                return answer
            } catch {
                guard case .refused(let refusal) = error else { throw error }
                if let location = refusal.landing?.origin, location != endpoint.upstream.base.origin,
                    refusal.status == 401, opened.insert(location).inserted,
                    let pass = try await endpoint.authorizer.pass(
                        after: refusal, of: passes[location], at: location, for: registryRequest.scope)
                {
                    passes[location] = pass
                    continue
                }
                if registryRequest.isOfBlob, refusal.isOfStore(behind: endpoint.upstream) {
                    // A retry makes the registry sign a new URL.
                    guard isSentAnew else {
                        isSentAnew = true
                        continue
                    }
                    throw .unusable(
                        upstream: endpoint.upstream.name,
                        reason: "the blob redirect target \(refusal.upstream) returned \(refusal.status)")
                }
                // A redirect target's response says nothing about the registry's rate limits or credentials.
                guard refusal.isOf(endpoint.upstream) else { throw error }
                noteLimit(refusal.rateLimit, registryRequest.kind)
                limits.refused(
                    refusal, registryRequest.kind, key, at: endpoint.upstream.name,
                    date: HTTPDate(seconds: StoreClock.system.milliseconds() / 1000))
                if refusal.status == 429 { metrics.limited.add() }
                if refusal.status == 429, refusal.retryAfter == nil {
                    // This error names the pause, so that the caller can wait through a short one.
                    try limits.check(registryRequest.kind, key, at: endpoint.upstream.name)
                }
                if !permit.isRepeated { challenges += 1 }
                guard refusal.status == 401, !endpoint.upstream.isParent, challenges <= 2,
                    let next = try await endpoint.authorizer.permit(
                        after: await self.challenges(of: refusal, at: endpoint), of: permit, for: bearer)
                else { throw .refused(refusal.markingAuthenticated(with: login)) }
                permit = next
            }
        }
    }

    /// Returns the challenges of a 401. Some registries send them only for `/v2/`, which docker requests first.
    func challenges(of refusal: UpstreamErrorResponse, at endpoint: Endpoint) async -> [String] {
        guard refusal.challenges.isEmpty, !endpoint.upstream.isParent else { return refusal.challenges }
        let base = endpoint.upstream.base
        let path = base.path.hasSuffix("/") ? String(base.path.dropLast()) : base.path
        let ping = UpstreamRequest(
            UpstreamURL(origin: base.origin, path: path.contains("/v2") ? "/v2/" : path + "/v2/"),
            limit: 64 << 10, authorization: .none)
        do throws(UpstreamFailure) { try await pool.get(ping, from: endpoint.upstream).body.cancel() } catch {
            if case .refused(let other) = error, other.isOf(endpoint.upstream) { return other.challenges }
        }
        return []
    }

    /// Sends one request to an endpoint or its redirect target.
    /// - Throws: `.unusable` also for a web page from an intermediary, for a response about another registry,
    ///   and for a mirror's 404 that is not authoritative.
    package func get(
        _ request: UpstreamRequest, from endpoint: Endpoint
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        let answer: UpstreamResponse
        do throws(UpstreamFailure) { answer = try await pool.get(request, from: endpoint.upstream) } catch {
            guard case .refused(let refusal) = error else { throw error }
            let isMirrorMiss =
                upstream.mirrors.contains(endpoint.upstream.base)
                && (refusal.isNotFound || refusal.status == 403)
            if isMirrorMiss || endpoint.servesMany && refusal.isTemporaryNotFound {
                throw .unable(upstream: endpoint.upstream.name, reason: refusal.words)
            }
            if endpoint.upstream.isParent {
                if let outage = Self.outage(refusal, of: endpoint) { throw outage }
                // This is a load balancer's error page.
                if refusal.status >= 500 { throw error }
            }
            throw self.rejectionReason(to: refusal.namespace, at: endpoint) ?? error
        }
        if answer.metadata.isPublic != nil, answer.metadata.landing == nil {
            nodes.withLock { _ = $0.insert(endpoint.upstream.name) }
        }
        var rejectionReason = self.rejectionReason(to: answer.metadata.namespace, at: endpoint)
        if answer.metadata.isPage {
            rejectionReason = .unusable(
                upstream: endpoint.upstream.name, reason: "received a web page instead of registry content")
        }
        guard let rejectionReason else { return answer }
        answer.body.cancel()
        throw rejectionReason
    }

    /// Returns nil if a response that names `namespace`, or no registry, may be about this registry.
    private func rejectionReason(to namespace: String?, at endpoint: Endpoint) -> UpstreamFailure? {
        guard endpoint.servesMany else { return nil }
        let reason: String
        if let namespace {
            if ([upstream.host] + upstream.aliases).contains(where: { $0.text == namespace.lowercased() }) {
                return nil
            }
            reason =
                "requested \(upstream.host), but the response is for the registry \(QuotedText(namespace))"
        } else if endpoint.upstream.isParent {
            reason =
                "requested \(upstream.host), but the response does not name its registry; check that the server is an edgenode"
        } else {
            return nil
        }
        return .unusable(upstream: endpoint.upstream.name, reason: reason)
    }

    /// Maps a parent's non-authoritative error to an outage, so that cached content is still served.
    private static func outage(_ refusal: UpstreamErrorResponse, of parent: Endpoint) -> UpstreamFailure? {
        switch refusal.status {
        case 401 where refusal.isRefusalOfAnonymous: nil
        case 401, 407:
            .unable(
                upstream: parent.upstream.name,
                reason: "\(refusal.words) (\(Upstream.login(at: parent.upstream.name)))")
        case 500...599 where refusal.isSecondHand || refusal.namespace != nil:
            .unable(upstream: parent.upstream.name, reason: refusal.words)
        default: nil
        }
    }

    /// Records the rate limit of the identity that fetches manifests. If the node has credentials, HEAD
    /// responses are ignored because they report the anonymous limit.
    private func noteLimit(_ limit: UpstreamRateLimit?, _ kind: UpstreamRegistryRequest.Kind) {
        guard let limit, kind == .manifest || upstream.credential == nil else { return }
        limits.note(limit)
        metrics.note(limit)
    }
}

extension UpstreamMetadata {
    /// Whether this is a web page, such as that of a captive portal, a login form or a load balancer in
    /// maintenance. HTML that is registry content comes with a digest or as an octet stream.
    fileprivate var isPage: Bool {
        digest == nil && ManifestType.essence(contentType ?? "") == "text/html"
    }

    /// Whether this is clearly a registry's response about the requested content rather than an
    /// intermediary's: it has a digest or a manifest type.
    var isOfContent: Bool {
        digest != nil || MediaType.isManifest(ManifestType.essence(contentType ?? ""))
    }
}

extension UpstreamErrorResponse {
    /// Returns whether the refusal comes from a redirect target, as when a signed URL has expired. It says
    /// nothing about the repository.
    fileprivate func isOfStore(behind endpoint: Upstream) -> Bool {
        !isOf(endpoint) && [400, 401, 403, 404, 410].contains(status)
    }

    /// Marks the refusal as authenticated only if credentials were used, because anyone can obtain a token.
    fileprivate func markingAuthenticated(with login: ResolvedCredential?) -> UpstreamErrorResponse {
        var refusal = self
        refusal.authenticated = login != nil
        return refusal
    }

    /// Returns whether the response came from the endpoint itself rather than from a redirect target.
    package func isOf(_ endpoint: Upstream) -> Bool { upstream == endpoint.base.origin.authority }
}

extension UpstreamFailure {
    /// The HTTP status, if there was a response.
    package var status: Int? { if case .refused(let refusal) = self { refusal.status } else { nil } }

    /// Whether the upstream is reachable but gave no usable response.
    var isAnswer: Bool {
        if case .unusable = self { return true }
        return status.map { $0 < 500 } ?? false
    }

    /// Whether the upstream denied the request or reported that the content does not exist.
    package var isDenial: Bool { [401, 403, 404, 410].contains(status) }

    /// Whether the request needs other credentials, or the credentials are no longer valid.
    package var needsAuthentication: Bool { status == 401 || status == 403 }
}

extension RegistryUpstream {
    /// Returns whether a URL is the registry itself rather than a mirror, which may serve other registries
    /// too.
    fileprivate func isOwn(_ location: UpstreamURL) -> Bool {
        location.path == "/" && ([host] + aliases).contains { $0.text == location.origin.authority }
    }

    /// Returns the upstreams to query for the registry. Reads its PEM files, which blocks.
    /// - Throws: `UpstreamClientError` naming an unusable PEM file.
    public func locations() throws(UpstreamClientError) -> [Upstream] {
        if !parents.isEmpty { return parents }
        var tls: UpstreamTLS?
        if !caFiles.isEmpty || !authorities.isEmpty || clientCertificateFile != nil {
            tls = try UpstreamTLS(
                caFiles: caFiles, authorities: authorities, clientCertificateFile: clientCertificateFile,
                clientKeyFile: clientKeyFile)
        }
        return endpoints.map { Upstream(base: $0, probe: "/v2/", tls: tls) }
    }
}
