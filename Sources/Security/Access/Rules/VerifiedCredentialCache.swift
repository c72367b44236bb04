import OCI
import Support
import Synchronization
import Upstream

/// Caches which upstream credentials grant access to which repository, so that cached private content is
/// served only to clients that may read it (docs/access.md).
///
/// Verdicts are cached under keyed hashes. When a verdict expires, the upstream is queried again; while
/// it is unreachable, previously valid credentials stay valid for a grace period. After a restart, all
/// credentials are verified again, or looked up in the `CredentialHashStore` if the upstream is unreachable.
/// That store also has the verdicts that the node's neighbors have seen.
public final class VerifiedCredentialCache: Sendable {
    public struct Configuration: Sendable, Equatable {
        /// How long an acceptance by the upstream is cached.
        public var freshFor: Duration = .seconds(300)
        /// How long a rejection by the upstream is cached.
        public var refusedFor: Duration = .seconds(30)
        /// How long credentials stay valid after their last verification while the upstream is unreachable.
        public var grace: Duration = .seconds(86_400)
        /// The maximum number of cached pairs of credentials and repository, counted separately for accepted
        /// and rejected.
        public var limit = 16_384
        /// The maximum number of concurrent verifications. Further ones are not started, and their
        /// credentials count as unverified.
        public var proofsAtMost = 64

        public init() {}
    }

    private enum Step {
        case known(Bool)
        /// Too many verifications are running, or have failed for this address.
        case throttled
        case join(OneShot<Bool>)
        case verify(OneShot<Bool>)
    }

    private struct State {
        /// The time of each entry's last successful verification.
        var proven: ExpiringCache<KeyedHash.Value, ContinuousClock.Instant>
        var refused: ExpiringCache<KeyedHash.Value, Void>
        var guesses = AttemptLimiter(burst: 30, refill: .seconds(2))
        var proofs: [KeyedHash.Value: OneShot<Bool>] = [:]
    }

    /// How long saved credentials wait for the upstream's verdict before the upstream counts as unreachable.
    private static let verdictTimeout = Duration.seconds(5)

    package let store: CredentialHashStore?
    package let reusable = ReusableCredentials()
    /// Whether the verdicts are on logins at a registry rather than on repositories.
    private let isOfLogins: Bool
    private let configuration: Configuration
    private let now: @Sendable () -> ContinuousClock.Instant
    private let hash = KeyedHash()
    private let state: Mutex<State>

    public convenience init(_ configuration: Configuration = Configuration()) {
        self.init(configuration, now: { .now })
    }

    package convenience init(_ configuration: Configuration, store: CredentialHashStore?) {
        self.init(configuration, store: store, now: { .now })
    }

    package init(
        _ configuration: Configuration, store: CredentialHashStore? = nil, isOfLogins: Bool = false,
        now: @escaping @Sendable () -> ContinuousClock.Instant
    ) {
        self.store = store
        self.isOfLogins = isOfLogins
        self.configuration = configuration
        self.now = now
        state = Mutex(
            State(
                proven: ExpiringCache(limit: configuration.limit),
                refused: ExpiringCache(limit: configuration.limit)))
    }

    package enum Query: Hashable { case login, push }

    private let others = Mutex<[Query: VerifiedCredentialCache]>([:])

    /// Returns the cache, with the same lifetimes, for verdicts on an action other than pulling. Verdicts on
    /// pushes are not saved.
    package func cache(for question: Query) -> VerifiedCredentialCache {
        others.withLock { others in
            let cache =
                others[question]
                ?? VerifiedCredentialCache(
                    configuration, store: question == .login ? store : nil, isOfLogins: question == .login,
                    now: now)
            others[question] = cache
            return cache
        }
    }

    /// Returns whether `credential` grants access to `repository`, from a cached verdict or by calling
    /// `verify`.
    ///
    /// Concurrent calls share one upstream request. If the caller is cancelled, it gets false and the
    /// verification continues.
    /// - Parameters:
    ///   - client: the address that sent the credentials. After repeated failures, its credentials are not
    ///     tried upstream for a while.
    ///   - isLimited: false for the node's own credentials, whose failures are not guesses.
    ///   - verify: requests content of the repository with these credentials, and returns if the upstream
    ///     serves it. Status 401, 403 or 404 rejects the credentials, but 404 rejects only this call if they
    ///     were valid before. Any other failure means that the upstream is unreachable.
    public func admits(
        _ credential: UpstreamCredential, to repository: Repository, client: String? = nil,
        isLimited: Bool = true,
        verify: @escaping @Sendable () async throws(UpstreamFailure) -> Void
    ) async -> Bool {
        let key = key(credential, repository)
        let address = isLimited ? AddressBlock(client) : nil
        switch step(key, address) {
        case .known(let verdict): return verdict
        case .throttled:
            // Saved credentials are exempt from the address's limit, but the upstream may have revoked them.
            guard isLimited, await store?.isNewGuess(credential, for: subject(repository)) == false,
                await isSaved(credential, repository)
            else { return false }
            return await admits(credential, to: repository, isLimited: false, verify: verify)
        case .join(let proof): return (try? await proof.value()) ?? false
        case .verify(let proof):
            Task.detached {
                let isNewGuess =
                    await self.store?.isNewGuess(credential, for: self.subject(repository)) == true
                let timeout = Task {
                    try await Task.sleep(for: Self.verdictTimeout)
                    if await self.isSaved(credential, repository), !Task.isCancelled { proof.fulfil(true) }
                }
                var failure: UpstreamFailure?
                do throws(UpstreamFailure) { try await verify() } catch { failure = error }
                timeout.cancel()
                if failure == nil { await self.save(credential, to: repository) }
                let isSaved = await self.isSaved(credential, repository)
                let verdict = self.judge(failure, key, address, isSaved: isSaved, isNewGuess: isNewGuess)
                if !verdict, self.isRefused(credential, to: repository) {
                    await self.forget(credential, repository)
                }
                proof.fulfil(verdict)
            }
            return (try? await proof.value()) ?? false
        }
    }

    /// Replaces the cached verdict for credentials that the upstream has just rejected.
    public func refused(_ credential: UpstreamCredential, to repository: Repository) {
        let key = key(credential, repository)
        state.withLock { refuse(key, &$0) }
        Task.detached { await self.forget(credential, repository) }
    }

    /// Returns whether the upstream has recently rejected the credentials.
    package func isRefused(_ credential: UpstreamCredential, to repository: Repository) -> Bool {
        let key = key(credential, repository)
        return state.withLock { $0.refused.value(for: key, now: now()) != nil }
    }

    /// Saves credentials that the upstream has just accepted, for use during an outage.
    package func save(_ credential: UpstreamCredential, to repository: Repository) async {
        let key = key(credential, repository)
        await store?.insert(credential, for: subject(repository), grace: configuration.grace) { [weak self] in
            self?.state.withLock { $0.proven.remove(key) }
        }
    }

    private func subject(_ repository: Repository) -> CredentialHashStore.Subject {
        isOfLogins ? .login(repository.registry) : .repository(repository)
    }

    private func isSaved(_ credential: UpstreamCredential, _ repository: Repository) async -> Bool {
        await store?.contains(credential, for: subject(repository), grace: configuration.grace) == true
    }

    private func forget(_ credential: UpstreamCredential, _ repository: Repository) async {
        reusable.refused(credential, for: repository)
        await store?.remove(credential, for: subject(repository), grace: configuration.grace)
    }

    private func key(_ credential: UpstreamCredential, _ repository: Repository) -> KeyedHash.Value {
        switch credential {
        case .basic(let user, let password): hash("basic", user, password, repository.description)
        case .bearer(let token): hash("bearer", token, repository.description)
        }
    }

    private func step(_ key: KeyedHash.Value, _ address: AddressBlock?) -> Step {
        let now = now()
        return state.withLock { state in
            let proven = state.proven.value(for: key, now: now)
            if let proven, now - proven < configuration.freshFor { return .known(true) }
            if state.refused.value(for: key, now: now) != nil { return .known(false) }
            if let proof = state.proofs[key] { return .join(proof) }
            guard state.proofs.count < configuration.proofsAtMost,
                proven != nil || address.flatMap({ state.guesses.consumeAttempt($0, now: now) }) == nil
            else { return proven != nil ? .known(true) : .throttled }
            let proof = OneShot<Bool>()
            state.proofs[key] = proof
            return .verify(proof)
        }
    }

    private func judge(
        _ failure: UpstreamFailure?, _ key: KeyedHash.Value, _ address: AddressBlock?, isSaved: Bool,
        isNewGuess: Bool
    ) -> Bool {
        let now = now()
        return state.withLock { state in
            state.proofs[key] = nil
            let wasValid = isSaved || state.proven.value(for: key, now: now) != nil
            switch failure {
            case nil:
                state.refused.remove(key)
                state.proven.set(now, for: key, until: now + max(configuration.grace, configuration.freshFor))
                if let address { state.guesses.refundAttempt(address, now: now) }
                return true
            case .refused(let refusal) where refusal.isNotFound && wasValid:
                // The requested content is gone, but the rest of the repository may still be accessible.
                return false
            case .refused(let refusal) where [401, 403, 404, 410].contains(refusal.status):
                refuse(key, &state)
                return false
            default:
                // An upstream outage does not count as a failed attempt, but a guess at the saved hashes does.
                if let address, wasValid || !isNewGuess { state.guesses.refundAttempt(address, now: now) }
                return wasValid
            }
        }
    }

    private func refuse(_ key: KeyedHash.Value, _ state: inout State) {
        state.proven.remove(key)
        state.refused.set((), for: key, until: now() + configuration.refusedFor)
    }
}
