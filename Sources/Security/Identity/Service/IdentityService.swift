import Access
import FeatureSettings
import Glibc
import Gossip
import Logging
import NIOPosix
import PeerExchange
import Problems
import Support
import Synchronization
import Upstream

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
    /// The label patterns of the access rules and lists, and those of the rules that grant no private content.
    let rulePatterns: [TextPattern]
    let denialPatterns: [TextPattern]
    /// All label patterns that the configuration uses, sorted.
    let labelPatterns: [String]
    private let directory: String
    let logger: Logger
    private let state = Mutex(State())
    private let fetches = SingleFlight<String, Void>()

    /// Blocks.
    /// - Throws: `CommandFailure` if a configured file is unusable.
    package init(_ settings: IdentitySettings, access: AccessSettings, directory: String, logger: Logger)
        throws(CommandFailure)
    {
        (self.settings, self.directory, self.logger) = (settings, directory, logger)
        logins = LoginAuthority(keys: settings.loginKeys, directory: directory, logger: logger)
        rulePatterns = access.labels.map { TextPattern($0) }
        let denials = access.rules.filter { !$0.grant.includes(.private) }
        denialPatterns = denials.flatMap(\.who).compactMap(\.label).map { TextPattern($0) }
        labelPatterns = Set(access.labels + settings.providers.flatMap(\.labelPatterns)).sorted()
        for provider in settings.providers {
            let keys = try provider.configuredKeys() ?? KeySet(file: file(of: provider).path)
            state.withLock { $0.keys[provider.name] = keys }
        }
    }

    /// The name changes with the source, so that no keys of an earlier one are used.
    private func file(of provider: Provider) -> StateFile {
        let source =
            "\(provider.issuer) \(provider.keysURL?.description ?? "") \(provider.getsKeysFromParent)\(provider.discoveryURL ?? "")"
        return StateFile("\(directory)/\(provider.name)-\("\(Digest(of: source.utf8))".suffix(12)).json")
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
            settings.providers.filter { !$0.isDisabled }.map {
                ($0.name, state.keys[$0.name] != nil, state.failures[$0.name])
            }
        }
    }

    package var disabledProviders: [String] { settings.providers.filter(\.isDisabled).map(\.name) }

    /// Returns why no token of the provider is accepted. A failed fetch is no problem while earlier keys are in use.
    package func problem(ofProvider name: String) -> Problem? {
        if disabledProviders.contains(name) { return Problem(.oidcProviderDisabled, subject: name) }
        let failure = state.withLock { $0.keys[name] == nil ? $0.failures[name] : nil }
        return failure.map { Problem(.oidcKeysMissing, subject: name, ["reason": $0]) }
    }

    /// Why no login is accepted, if the saved revocations cannot be read.
    package var revocationProblem: Problem? { logins.damage }

    // MARK: tokens

    package var epoch: Int { time(nil) &+ Int(truncatingIfNeeded: logins.generation) << 36 }

    package func identify(_ text: String) -> ExternalVerdict? {
        let isOwn = text.hasPrefix(LoginToken.prefix) || text.hasPrefix(BrowserSession.prefix)
        guard isOwn || text.hasPrefix("ey") else { return nil }
        if let known = state.withLock({ $0.verified.value(for: text, now: .now) }),
            Double(time(nil)) < known.expiry,
            known.login.map({ $1 == logins.generation && logins.trusts($0) }) ?? true
        {
            return .now(.success(known.principal))
        }
        if isOwn {
            return .now(Result { () throws(AccessDenial) in try login(text).principal })
        }
        guard let token = WebToken(text) else { return nil }
        let result = Result { () throws(AccessDenial) in try verify(token, text) }
        guard case .failure = result, !providersLackingKey(of: token).isEmpty else { return .now(result) }
        return .later { [self] in
            await fetchMissingKey(of: token)
            return Result { () throws(AccessDenial) in try verify(token, text) }
        }
    }

    private func providersLackingKey(of token: WebToken) -> [Provider] {
        guard KeySet.algorithms.contains(token.algorithm) else { return [] }
        return state.withLock { state in
            settings.providers.filter {
                $0.issuer == token.issuer && $0.keysFile == nil
                    && state.keys[$0.name]?.hasKey(token.keyID) != true
            }
        }
    }

    func fetchMissingKey(of token: WebToken) async {
        for provider in providersLackingKey(of: token) { await refresh(provider, wanted: token.keyID ?? "") }
    }

    /// Checks the signature. Returns the claims, and the providers, at least one, whose keys have signed them.
    func authenticate(_ token: WebToken) throws(AccessDenial) -> (claims: Claims, providers: [Provider]) {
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
        var signers: [Provider] = []
        for provider in settings.providers where provider.issuer == token.issuer {
            guard let keys = state.withLock({ $0.keys[provider.name] }) else {
                denial = .busy(
                    reason: "the keys of \(provider.name) have not been fetched yet; see edgenode status",
                    retryAfter: 10)
                continue
            }
            if keys.verifies(token) {
                signers.append(provider)
            } else {
                denial = .unauthorized(
                    reason: "the token of \(provider.name) is refused: no known key has signed it")
            }
        }
        guard !signers.isEmpty else { throw denial }
        guard let claims = token.parseClaims() else {
            throw .unauthorized(reason: "the token is refused: its claims are not valid JSON")
        }
        return (claims, signers)
    }

    func verify(_ token: WebToken, _ text: String) throws(AccessDenial) -> Principal {
        let (claims, providers) = try authenticate(token)
        var denial = AccessDenial.unauthorized(reason: "the token is refused")
        for provider in providers {
            let expiry: Double
            let identity: (user: String, labels: [String])
            do throws(AccessDenial) {
                expiry = try provider.expiry(of: claims, now: Double(time(nil)))
                identity = try provider.identity(of: claims)
            } catch {
                denial = error
                continue
            }
            let principal = try provider.principal(
                identity.user, labels: identity.labels, rulePatterns: rulePatterns)
            let verified = Verified(principal: principal, expiry: expiry)
            state.withLock { $0.verified.set(verified, for: text, until: .now + .seconds(300)) }
            return principal
        }
        throw denial
    }

    /// Checks the signature of a login token, or of a cookie that `CookieResponder` has passed on.
    private func open(_ text: String) throws(AccessDenial) -> (token: LoginToken, signer: NodeID) {
        let invalid = AccessDenial.unauthorized(reason: "the login is invalid; run edgenode login")
        let isCookie = text.hasPrefix(BrowserSession.prefix)
        guard isCookie || text.hasPrefix(LoginToken.prefix) else { throw invalid }
        guard
            let encoded = isCookie
                ? CookieResponder.session(in: text) : String(text.dropFirst(LoginToken.prefix.count))
        else {
            throw .unauthorized(
                reason: "a browser's cookie is valid only for the status pages; run edgenode login")
        }
        guard let bytes = Base64URL.decode(encoded),
            let signer = NodeID(bytes: Array(bytes.prefix(NodeID.byteCount)))
        else { throw invalid }
        // Anyone can sign a document, so nothing is parsed before this check.
        guard logins.trusts(signer) else {
            throw .unauthorized(
                reason: "the login is from the node \(signer), which is not in this node's access.login_keys")
        }
        let token =
            isCookie
            ? BrowserSession.open(bytes)?.value.login(for: labelPatterns)
            : LoginToken.open(bytes)?.value ?? PackedLogin.open(bytes)?.value.unpacked
        guard let token else {
            throw isCookie ? .unauthorized(reason: "the session has ended; open /login") : invalid
        }
        return (token, signer)
    }

    func login(_ text: String) throws(AccessDenial) -> (
        principal: Principal, token: LoginToken, signer: NodeID
    ) {
        let (token, signer) = try open(text)
        let generation = logins.generation
        if let reason = refusal(of: token) { throw .unauthorized(reason: reason) }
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
        let principal = try provider.principal(token.user, labels: token.labels, rulePatterns: rulePatterns)
        logins.users.record(token)
        let verified = Verified(
            principal: principal, expiry: Double(token.expires), login: (signer, generation))
        state.withLock { $0.verified.set(verified, for: text, until: .now + .seconds(300)) }
        return (principal, token, signer)
    }

    private func refusal(of token: LoginToken) -> String? {
        if Int64(time(nil)) >= token.expires { return "the login has expired; run edgenode login" }
        if let damage = logins.damage { return damage.description }
        return logins.isRevoked(token) ? "the login was revoked; run edgenode login" : nil
    }

    // MARK: keys

    /// Keeps the keys and revocations current until the task is cancelled.
    package func run() async {
        async let revocations: Void = logins.run()
        await PeriodicTask.run(every: .seconds(15)) {
            for provider in settings.providers where provider.keysFile == nil {
                let (attempt, hasFailed) = state.withLock {
                    ($0.attempts[provider.name], $0.failures[provider.name] != nil)
                }
                if attempt.map({ .now - $0 >= .seconds(hasFailed ? 60 : 3600) }) ?? true {
                    await refresh(provider)
                }
            }
        }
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
                    do { try await file(of: provider).save(keys.bytes) } catch {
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
                Provider.secureURL(
                    try await client.discover(provider.issuer, at: provider.discoveryURL, token: token)
                        .jwksUri),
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
