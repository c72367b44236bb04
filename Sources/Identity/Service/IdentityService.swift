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
    }

    private struct State {
        var links: Links?
        var keys: [String: KeySet] = [:]
        var failures: [String: String] = [:]
        var attempts: [String: ContinuousClock.Instant] = [:]
        var verified = ExpiringCache<
            String, (principal: Principal, expiry: Double, login: (LoginToken, NodeID)?)
        >(limit: 4096)
        var revocations: [NodeID: (list: LoginRevocations, bytes: [UInt8])] = [:]
    }

    static let (keysPath, revocationsPath) = ("/api/v1/oidc/keys", "/api/v1/oidc/revocations")
    private static let retry = Duration.seconds(10)

    let settings: IdentitySettings
    private let directory: String
    private let logger: Logger
    private let state = Mutex(State())
    private let fetches = SingleFlight<String, Void>()
    private let lock = AsyncMutex()

    /// Blocks.
    /// - Throws: `CommandFailure` if a configured file is unusable.
    package init(_ settings: IdentitySettings, directory: String, logger: Logger) throws(CommandFailure) {
        (self.settings, self.directory, self.logger) = (settings, directory, logger)
        for provider in settings.providers {
            let keys = (try? TextFile(provider.keysFile ?? file(of: provider)).text).flatMap {
                KeySet(parsing: Array($0.utf8))
            }
            if keys == nil, let file = provider.keysFile {
                throw CommandFailure(
                    .configuration,
                    "access.oidc \(provider.name): \(file) is not a readable JSON Web Key Set with a signature key"
                )
            }
            state.withLock { $0.keys[provider.name] = keys }
        }
        if let text = try? TextFile(directory + "/revocations").text {
            take(revocations: Array(text.utf8), trusts: { _ in true })
        }
    }

    /// The name changes with the source, so that no keys of an earlier one are used.
    private func file(of provider: Provider) -> String {
        let source =
            "\(provider.issuer) \(provider.keysURL?.description ?? "") \(provider.getsKeysFromParent)"
        return "\(directory)/\(provider.name)-\("\(Digest(of: source.utf8))".suffix(12)).json"
    }

    package func connect(_ links: Links) { state.withLock { $0.links = links } }

    var links: Links? { state.withLock { $0.links } }
    func keys(of name: String) -> [UInt8]? { state.withLock { $0.keys[name]?.bytes } }

    /// For each provider, why its keys could not be fetched, and whether earlier ones are in use.
    package var health: [(name: String, hasKeys: Bool, failure: String?)] {
        state.withLock { state in
            settings.providers.map { ($0.name, state.keys[$0.name] != nil, state.failures[$0.name]) }
        }
    }

    // MARK: tokens

    package func identify(_ text: String) -> ExternalVerdict? {
        guard text.hasPrefix("ey") || text.hasPrefix(LoginToken.prefix) else { return nil }
        if let known = state.withLock({ $0.verified.value(for: text, now: .now) }),
            Double(time(nil)) < known.expiry,
            known.login.map({ refusal(of: $0, signer: $1) == nil }) ?? true
        {
            return .now(.success(known.principal))
        }
        if text.hasPrefix(LoginToken.prefix) {
            return .now(Result { () throws(AccessDenial) in try login(text).principal })
        }
        guard let token = WebToken(text) else { return nil }
        let providers = settings.providers.filter { $0.issuer == token.issuer }
        let lacking = state.withLock { state in
            providers.filter { $0.keysFile == nil && state.keys[$0.name]?.hasKey(for: token) != true }
        }
        let result = Result { () throws(AccessDenial) in try verify(token, text, providers) }
        guard case .failure = result, !lacking.isEmpty else { return .now(result) }
        return .later { [self] in
            for provider in lacking { await refresh(provider) }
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
                    $0.verified.set((principal, expiry, nil), for: text, until: .now + .seconds(300))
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
        if let reason = refusal(of: token, signer: signer) { throw .unauthorized(reason: reason) }
        guard let provider = settings.providers.first(where: { $0.name == token.provider }) else {
            throw .unauthorized(reason: "this node has no [[access.oidc]] named \(token.provider)")
        }
        let principal = provider.principal(token.user, labels: token.labels)
        state.withLock {
            $0.verified.set(
                (principal, Double(token.expires), (token, signer)), for: text, until: .now + .seconds(300))
        }
        return (principal, token, signer)
    }

    private func refusal(of token: LoginToken, signer: NodeID) -> String? {
        guard trusts(signer) else {
            return "the login is from a node that this one does not trust; add \(signer) to access.login_keys"
        }
        if Int64(time(nil)) >= token.expires { return "the login has expired; run edgenode login" }
        return state.withLock { $0.revocations[signer]?.list.covers(token) } == true
            ? "the login was revoked; run edgenode login" : nil
    }

    private func trusts(_ signer: NodeID) -> Bool {
        signer == links?.key.id || settings.loginKeys.contains(signer)
            || links?.network?.gossip.members.contains { $0.node == signer && $0.roles.contains(.issuer) }
                == true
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
            id: Base64URL.encode(Blake2b.random(12)), provider: provider.name,
            user: String(principal.name.dropFirst(provider.name.count + 1)),
            labels: Array(principal.labels.dropFirst()), issued: now,
            expires: now + min(lifetime ?? .seconds(1 << 40), settings.loginLifetime).components.seconds)
        return (LoginToken.prefix + Base64URL.encode(login.signed(by: key)), principal.name, login.expires)
    }

    // MARK: revocations

    /// All known lists, one per line.
    var revocations: [UInt8] {
        state.withLock { $0.revocations.values.flatMap { Array((Base64URL.encode($0.bytes) + "\n").utf8) } }
    }

    /// - Parameter entry: a key of `LoginRevocations.entries`.
    func revoke(_ entry: String) async throws {
        try await lock.locked { @Sendable [self] in
            guard let key = links?.key else { return }
            let now = Int64(time(nil))
            var list = state.withLock { $0.revocations[key.id]?.list } ?? LoginRevocations()
            list.entries = list.entries.filter {
                now - $0.value <= max(settings.loginLifetime.components.seconds, 400 * 86_400)
            }
            (list.number, list.entries[entry]) = (max(list.number + 1, now), now)
            take(revocations: Array(Base64URL.encode(list.signed(by: key)).utf8), trusts: trusts)
            try await save(revocations, to: directory + "/revocations")
        }
    }

    /// - Returns: whether a list was new.
    @discardableResult
    private func take(revocations text: [UInt8], trusts: (NodeID) -> Bool) -> Bool {
        var isNew = false
        for line in text.split(separator: 10).prefix(256) {
            guard let bytes = Base64URL.decode(String(decoding: line, as: UTF8.self)),
                let (list, signer) = LoginRevocations.open(bytes), trusts(signer)
            else { continue }
            state.withLock { state in
                if list.number > state.revocations[signer]?.list.number ?? -1 {
                    (state.revocations[signer], isNew) = ((list, bytes), true)
                }
            }
        }
        return isNew
    }

    private func fetchRevocations() async {
        guard let links,
            settings.providers.contains(where: { $0.clientID != nil }) || !settings.loginKeys.isEmpty
                || links.network != nil
        else { return }
        var texts: [[UInt8]?] = []
        for parent in links.parents { texts.append(try? await get(Self.revocationsPath, from: parent)) }
        for member in links.network?.gossip.members.filter({
            $0.roles.contains(.issuer) && $0.state == .alive
        }) ?? [] {
            texts.append(
                try? await links.network?.tunnel(
                    TunneledRequest(Self.revocationsPath), at: member.node, until: .now + .seconds(10)
                ).body)
        }
        for case let text? in texts where take(revocations: text, trusts: trusts) {
            do {
                try await lock.locked { @Sendable [self] in
                    try await save(revocations, to: directory + "/revocations")
                }
            } catch {
                logger.error("failed to save revoked logins: \(error)")
            }
        }
    }

    // MARK: keys

    /// Keeps the keys and revocations current until the task is cancelled.
    package func run() async {
        repeat {
            for provider in settings.providers where provider.keysFile == nil {
                let (attempt, hasFailed) = state.withLock {
                    ($0.attempts[provider.name], $0.failures[provider.name] != nil)
                }
                if attempt.map({ .now - $0 >= .seconds(hasFailed ? 60 : 3600) }) ?? true {
                    await refresh(provider)
                }
            }
            await fetchRevocations()
        } while (try? await Task.sleep(for: .seconds(15))) != nil
    }

    /// A failure leaves the earlier keys in use.
    private func refresh(_ provider: Provider) async {
        _ = try? await fetches.run(provider.name) { [self] in
            guard state.withLock({ $0.attempts[provider.name].map { .now - $0 >= Self.retry } ?? true })
            else { return }
            var failure: String?
            do {
                guard let keys = KeySet(parsing: try await fetchKeys(of: provider)) else {
                    throw CommandFailure(.badData, "the response has no usable key")
                }
                let isNew = state.withLock { state in
                    guard state.keys[provider.name]?.bytes != keys.bytes else { return false }
                    (state.keys[provider.name], state.verified) = (keys, ExpiringCache(limit: 4096))
                    return true
                }
                if isNew { try await save(keys.bytes, to: file(of: provider)) }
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

    private func fetchKeys(of provider: Provider) async throws -> [UInt8] {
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
        for parent in links?.parents ?? []
        where parent.base.origin.scheme != .http || parent.base.origin.isLoopback {
            do {
                return try await get(
                    Self.keysPath,
                    query: ProviderClient.form(["name": provider.name, "issuer": provider.issuer]),
                    from: parent)
            } catch { failure = error }
        }
        throw failure
    }

    private func get(_ path: String, query: String? = nil, from parent: Upstream) async throws -> [UInt8] {
        let location = parent.base.appending(path)
        var request = UpstreamRequest(
            UpstreamURL(origin: location.origin, path: location.path, query: query), limit: KeySet.byteLimit)
        request.timeout = .seconds(10)
        return try await links?.transport.get(request).body.whole() ?? []
    }

    private func save(_ bytes: [UInt8], to file: String) async throws {
        try await NIOThreadPool.singleton.runIfActive { [directory] in
            mkdir(directory, 0o700)
            try AtomicFile.write(bytes, to: file)
        }
    }
}
