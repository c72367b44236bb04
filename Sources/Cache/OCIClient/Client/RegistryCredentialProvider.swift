import Logging
import OCI
import Routing
import Synchronization
import Upstream

/// Provides the node's credentials for a registry, from the configuration, from Amazon ECR, or from a credential
/// helper that is rerun periodically.
final class RegistryCredentialProvider: Sendable {
    private struct State {
        var latest: ResolvedCredential?
        /// Set if the last run of the helper failed.
        var backoffUntil: ContinuousClock.Instant?
        var spared: ContinuousClock.Instant?
    }

    /// How long a helper's result is cached. Its credentials may be short-lived.
    private static let helperFor = Duration.seconds(600)
    /// The backoff after a helper fails, because all manifest requests wait for the helper.
    private static let failureFor = Duration.seconds(30)

    /// How long rejected credentials are not used for public content. Registries block addresses with
    /// repeated login failures.
    private static let sparedFor = Duration.seconds(300)

    let ecr: ECRLogin?
    private let helper: (name: String, server: String)?
    /// The credentials to use if there is no helper, or if it has no credentials or fails.
    private let fixed: ResolvedCredential?
    private let registry: RegistryHost
    private let logger: Logger
    private let helped = CredentialHelperCache()
    private let state: Mutex<State>

    init(
        _ credential: RegistryCredential?, at registry: RegistryHost, transport: any UpstreamTransport,
        logger: Logger
    ) {
        self.registry = registry
        self.logger = logger
        ecr =
            if case .ecr(let account) = credential {
                ECRLogin(account, at: registry, transport: transport, logger: logger)
            } else { nil }
        switch credential {
        case .helper(let name, let server): (helper, fixed) = ((name, server), nil)
        case .stored(let name, let server, let otherwise):
            (helper, fixed) = ((name, server), ResolvedCredential(otherwise))
        case let credential: (helper, fixed) = (nil, credential.flatMap { ResolvedCredential($0) })
        }
        state = Mutex(State(latest: fixed))
    }

    /// The last known credentials, without running the helper.
    var latest: ResolvedCredential? { ecr?.latest ?? state.withLock { $0.latest } }

    /// Returns the node's credentials. Returns nil if it has none or its helper fails, so that public content
    /// is still served.
    func own() async -> ResolvedCredential? {
        if let ecr { return await ecr.current() }
        guard let (name, server) = helper else { return latest }
        if let until = state.withLock({ $0.backoffUntil }), .now < until { return fixed }
        do throws(CredentialHelperError) {
            let login =
                try await helped.login(
                    from: CredentialHelper(name: name), server: server, for: Self.helperFor) ?? fixed
            state.withLock { ($0.latest, $0.backoffUntil) = (login, nil) }
            return login
        } catch {
            // A cancelled wait is not a failure of the helper.
            if !Task.isCancelled { failed(error) }
            return fixed
        }
    }

    private func failed(_ error: CredentialHelperError) {
        let isNew = state.withLock { state in
            defer { state.backoffUntil = .now + Self.failureFor }
            state.latest = fixed
            return state.backoffUntil == nil
        }
        guard isNew else { return }
        let instead =
            fixed == nil
            ? "accessed anonymously" : "accessed with the fallback credentials in registry.docker_config"
        logger.warning("\(error); until the helper works again, \(registry) is \(instead)")
    }

    /// Whether public content is currently fetched without credentials.
    var isSpared: Bool { state.withLock { $0.spared.map { .now < $0 } ?? false } }

    func spare() { state.withLock { $0.spared = .now + Self.sparedFor } }

    /// Has the credentials renewed if the rejected ones came from the helper or from ECR.
    /// - Parameter isSure: whether the registry rejected the credentials as invalid. Otherwise they may only
    ///   lack a permission.
    func refused(_ login: ResolvedCredential, isSure: Bool) {
        ecr?.refused(login, isSure: isSure)
        if login == latest { helped.refused(isSure: isSure) }
    }
}
