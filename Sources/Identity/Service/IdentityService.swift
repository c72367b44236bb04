import Access
import Glibc
import Gossip
import Logging
import NIOPosix
import PeerExchange
import Support
import Synchronization
import Upstream

/// The `[[access.oidc]]` tables and the settings for login tokens.
package struct IdentitySettings: Sendable, Equatable {
    package var providers: [Provider] = []
    package var loginLifetime = Duration.seconds(30 * 86_400)
    /// The nodes, besides this one and the members with the role `issuer`, whose login tokens count.
    package var loginKeys: [NodeID] = []

    package init() {}
}

/// Checks OIDC tokens and login tokens without a network, and keeps the keys and revocations for that on disk.
package final class IdentityService: ExternalIdentities {
    /// How the service reaches other servers.
    package struct Links: Sendable {
        let key: NodeKey
        let transport: any UpstreamTransport
        let parents: [Upstream]
        let network: PeerNetwork?

        package init(
            key: NodeKey, transport: any UpstreamTransport, parents: [Upstream], network: PeerNetwork?
        ) {
            (self.key, self.transport, self.parents, self.network) = (key, transport, parents, network)
        }

        func get(_ path: String, query: String, from parent: Upstream) async throws -> [UInt8] {
            let location = parent.base.appending(path)
            var request = UpstreamRequest(
                UpstreamURL(origin: location.origin, path: location.path, query: query),
                limit: KeySet.byteLimit)
            request.timeout = .seconds(10)
            return try await transport.get(request).body.whole()
        }
    }

    private struct Verified {
        let principal: Principal
        /// Seconds since 1970.
        let expiry: Double
        /// For a login token: its signer, and the generation of the revocations against which it was checked.
        var login: (signer: NodeID, generation: Int)?
    }

    private struct State {
        var keys: [String: KeySet] = [:]
        var failures: [String: String] = [:]
        var attempts: [String: ContinuousClock.Instant] = [:]
        var verified = ExpiringCache<String, Verified>(limit: 4096)
    }

    static let keysPath = "/api/v1/oidc/keys"
    private static let retry = Duration.seconds(10)

    let settings: IdentitySettings
    let logins: LoginAuthority
    private let files: IdentityFiles
    private let logger: Logger
    private let state = Mutex(State())
    private let fetches = SingleFlight<String, Void>()

    /// Blocks.
    /// - Throws: `CommandFailure` if a configured file is unusable.
    package init(_ settings: IdentitySettings, directory: String, logger: Logger) throws(CommandFailure) {
        (self.settings, files, self.logger) = (settings, IdentityFiles(directory: directory), logger)
        logins = LoginAuthority(keys: settings.loginKeys, files: files, logger: logger)
        for provider in settings.providers {
            let keys = try provider.configuredKeys() ?? KeySet(file: files.path(file(of: provider)))
            state.withLock { $0.keys[provider.name] = keys }
        }
    }

    /// The name changes with the source, so that no keys of an earlier one are used.
    private func file(of provider: Provider) -> String {
        let source =
            "\(provider.issuer) \(provider.keysURL?.description ?? "") \(provider.getsKeysFromParent)"
        return "\(provider.name)-\("\(Digest(of: source.utf8))".suffix(12)).json"
    }

    package func connect(_ links: Links) { logins.links = links }

    var links: Links? { logins.links }

    /// - Parameter wanted: the ID of a key that the caller lacks. The keys are fetched again if this node lacks it too.
    func keys(of provider: Provider, wanted: String?) async -> [UInt8]? {
        if let wanted, provider.keysFile == nil,
            state.withLock({ $0.keys[provider.name]?.hasKey(wanted) != true })
        {
            await refresh(provider, wanted: wanted)
        }
        return state.withLock { $0.keys[provider.name]?.bytes }
    }

    /// For each provider, why its keys could not be fetched, and whether earlier ones are in use.
    package var health: [(name: String, hasKeys: Bool, failure: String?)] {
        state.withLock { state in
            settings.providers.map { ($0.name, state.keys[$0.name] != nil, state.failures[$0.name]) }
        }
    }

    // MARK: tokens

    package var epoch: Int { time(nil) &+ Int(truncatingIfNeeded: logins.generation) << 36 }

    package func identify(_ text: String) -> ExternalVerdict? {
        guard text.hasPrefix("ey") || text.hasPrefix(LoginToken.prefix) else { return nil }
        if let known = state.withLock({ $0.verified.value(for: text, now: .now) }),
            Double(time(nil)) < known.expiry,
            known.login.map({ $1 == logins.generation && logins.trusts($0) }) ?? true
        {
            return .now(.success(known.principal))
        }
        if text.hasPrefix(LoginToken.prefix) {
            return .now(Result { () throws(AccessDenial) in try login(text).principal })
        }
        guard let token = WebToken(text) else { return nil }
        let providers = settings.providers.filter { $0.issuer == token.issuer }
        let lacking = state.withLock { state in
            providers.filter { $0.keysFile == nil && state.keys[$0.name]?.hasKey(token.keyID) != true }
        }
        let result = Result { () throws(AccessDenial) in try verify(token, text, providers) }
        guard case .failure = result, !lacking.isEmpty, KeySet.algorithms.contains(token.algorithm) else {
            return .now(result)
        }
        return .later { [self] in
            for provider in lacking { await refresh(provider, wanted: token.keyID ?? "") }
            return Result { () throws(AccessDenial) in try verify(token, text, providers) }
        }
    }

    private func verify(_ token: WebToken, _ text: String, _ providers: [Provider]) throws(AccessDenial)
        -> Principal
    {
        guard KeySet.algorithms.contains(token.algorithm), !token.hasCriticalHeader else {
            throw .unauthorized(
                reason:
                    "the token is refused: the algorithm \(QuotedText(String(token.algorithm.prefix(16)))) or a critical header is not accepted"
            )
        }
        var denial = AccessDenial.unauthorized(
            reason:
                "the token is refused: no [[access.oidc]] has the issuer \(QuotedText(String((token.issuer ?? "").prefix(200))))"
        )
        var isAuthentic = false
        for provider in providers {
            let keys = state.withLock { $0.keys[provider.name] }
            guard keys?.verifies(token) == true else {
                guard !isAuthentic else { continue }
                denial =
                    keys == nil
                    ? .busy(
                        reason: "the keys of \(provider.name) have not been fetched yet; see edgenode status",
                        retryAfter: 10)
                    : .unauthorized(
                        reason: "the token of \(provider.name) is refused: no known key has signed it")
                continue
            }
            do throws(AccessDenial) {
                let (principal, expiry) = try provider.identity(of: token, now: Double(time(nil)))
                state.withLock {
                    $0.verified.set(
                        Verified(principal: principal, expiry: expiry), for: text, until: .now + .seconds(300)
                    )
                }
                return principal
            } catch { (denial, isAuthentic) = (error, true) }
        }
        throw denial
    }

    func login(_ text: String) throws(AccessDenial) -> (
        principal: Principal, token: LoginToken, signer: NodeID
    ) {
        guard text.hasPrefix(LoginToken.prefix),
            let (token, signer) = Base64URL.decode(String(text.dropFirst(LoginToken.prefix.count))).flatMap(
                LoginToken.open)
        else {
            throw .unauthorized(reason: "the login is invalid; run edgenode login")
        }
        let generation = logins.generation
        if let reason = refusal(of: token, signer: signer) { throw .unauthorized(reason: reason) }
        guard
            let provider = settings.providers.first(where: {
                $0.name == token.provider && $0.issuer == token.issuer
            })
        else {
            throw .unauthorized(
                reason:
                    "this node has no [[access.oidc]] named \(token.provider) with the issuer \(token.issuer)"
            )
        }
        // The conditions may be stricter than when and where the person logged in.
        if let claim = provider.unmetCondition(labels: token.labels) {
            throw .unauthorized(
                reason: "the login is refused: its claim \(claim) does not have a required value")
        }
        let principal = provider.principal(token.user, labels: token.labels)
        let verified = Verified(
            principal: principal, expiry: Double(token.expires), login: (signer, generation))
        state.withLock { $0.verified.set(verified, for: text, until: .now + .seconds(300)) }
        return (principal, token, signer)
    }

    private func refusal(of token: LoginToken, signer: NodeID) -> String? {
        guard logins.trusts(signer) else {
            return "the login is from the node \(signer), which is not in this node's access.login_keys"
        }
        if Int64(time(nil)) >= token.expires { return "the login has expired; run edgenode login" }
        return logins.damage ?? (logins.isRevoked(token) ? "the login was revoked; run edgenode login" : nil)
    }

    /// Exchanges the ID token of a provider at which people log in.
    func exchange(_ idToken: String, lifetime: Duration? = nil) async throws(AccessDenial) -> (
        token: String, user: String, expires: Int64
    ) {
        guard let token = WebToken(idToken), let verdict = identify(idToken), let key = links?.key else {
            throw .unauthorized(reason: "an ID token is required")
        }
        let principal: Principal
        switch verdict {
        case .now(let result): principal = try result.get()
        case .later(let check): principal = try await check().get()
        }
        // A workload's short-lived token must not become a long-lived one.
        guard let provider = settings.providers.first(where: { principal.labels.first == "oidc:\($0.name)" }),
            let client = provider.clientID,
            token.claims["aud"]?.texts.contains(client) == true
        else { throw .forbidden(reason: "only tokens for a provider's client_id can be exchanged") }
        let now = Int64(time(nil))
        let login = LoginToken(
            id: Base64URL.encode(Blake2b.random(12)), provider: provider.name, issuer: provider.issuer,
            user: String(principal.name.dropFirst(provider.name.count + 1)),
            labels: Array(principal.labels.dropFirst()), issued: now,
            expires: now + min(lifetime ?? .seconds(1 << 40), settings.loginLifetime).components.seconds)
        let text = LoginToken.prefix + Base64URL.encode(login.signed(by: key))
        guard text.utf8.count <= LoginToken.byteLimit else {
            throw .forbidden(
                reason: "the ID token has too many groups and claims; let the provider send fewer")
        }
        return (text, principal.name, login.expires)
    }

    // MARK: keys

    /// Keeps the keys and revocations current until the task is cancelled.
    package func run() async {
        async let revocations: Void = logins.run()
        repeat {
            for provider in settings.providers where provider.keysFile == nil {
                let (attempt, hasFailed) = state.withLock {
                    ($0.attempts[provider.name], $0.failures[provider.name] != nil)
                }
                if attempt.map({ .now - $0 >= .seconds(hasFailed ? 60 : 3600) }) ?? true {
                    await refresh(provider)
                }
            }
        } while (try? await Task.sleep(for: .seconds(15))) != nil
        await revocations
    }

    /// A failure leaves the earlier keys in use.
    private func refresh(_ provider: Provider, wanted: String? = nil) async {
        _ = try? await fetches.run(provider.name) { [self] in
            guard state.withLock({ $0.attempts[provider.name].map { .now - $0 >= Self.retry } ?? true })
            else { return }
            var failure: String?
            do {
                guard let keys = KeySet(parsing: try await fetchKeys(of: provider, wanted: wanted)) else {
                    throw CommandFailure(.badData, "the response has no usable key")
                }
                if state.withLock({ $0.keys[provider.name]?.bytes }) != keys.bytes {
                    // Saved first, so that a token which was accepted is accepted after a crash too.
                    do { try await files.write(keys.bytes, to: file(of: provider)) } catch {
                        logger.error("failed to save the keys of \(provider.name): \(error)")
                    }
                    state.withLock {
                        ($0.keys[provider.name], $0.verified) = (keys, ExpiringCache(limit: 4096))
                    }
                }
            } catch { failure = "\(error)" }
            let last = state.withLock { [failure] state in
                defer { (state.failures[provider.name], state.attempts[provider.name]) = (failure, .now) }
                return state.failures[provider.name]
            }
            if let failure, last == nil {
                logger.warning("failed to fetch the keys of \(provider.name): \(failure)")
            }
        }
    }

    func client(for provider: Provider) async throws -> ProviderClient {
        guard let links else { throw CancellationError() }
        return ProviderClient(
            links.transport,
            tls: try await NIOThreadPool.singleton.runIfActive {
                try provider.caFile.map { try UpstreamTLS(caFiles: [$0]) }
            })
    }

    static func secret(in file: String?) async throws -> String? {
        try await NIOThreadPool.singleton.runIfActive { try file.flatMap { try TextFile.firstLine(of: $0) } }
    }

    private func fetchKeys(of provider: Provider, wanted: String?) async throws -> [UInt8] {
        guard provider.getsKeysFromParent else {
            let (client, token) = (
                try await client(for: provider), try await Self.secret(in: provider.tokenFile)
            )
            if let url = provider.keysURL { return try await client.get(url, token: token) }
            return try await client.get(
                ProviderClient.url(try await client.discover(provider.issuer, token: token).jwksUri),
                token: token)
        }
        var failure: any Error = CommandFailure(
            .configuration, "keys_url = \"parent\" needs an https or cluster parent")
        guard let links else { throw CancellationError() }
        var fields = ["name": provider.name, "issuer": provider.issuer]
        fields["key"] = wanted.map { String(decoding: $0.utf8.prefix(256), as: UTF8.self) }
        for parent in links.parents where parent.base.origin.scheme != .http || parent.base.origin.isLoopback
        {
            do {
                return try await links.get(Self.keysPath, query: ProviderClient.form(fields), from: parent)
            } catch { failure = error }
        }
        throw failure
    }
}
