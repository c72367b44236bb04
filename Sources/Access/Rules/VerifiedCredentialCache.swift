import OCI
import Support
import Synchronization
import Upstream

/// Caches which upstream credentials grant access to which repository, so that cached private content is
/// served only to clients that may read it (docs/access.md).
///
/// Credentials are stored only as keyed hashes. When a verdict expires, the upstream is queried again; while
/// it is unreachable, previously valid credentials stay valid for a grace period. The cache is in memory
/// only, so all credentials are verified again after a restart.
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

    private let configuration: Configuration
    private let now: @Sendable () -> ContinuousClock.Instant
    private let hash = KeyedHash()
    private let state: Mutex<State>

    public convenience init(_ configuration: Configuration = Configuration()) {
        self.init(configuration, now: { .now })
    }

    package init(
        _ configuration: Configuration, now: @escaping @Sendable () -> ContinuousClock.Instant
    ) {
        self.configuration = configuration
        self.now = now
        state = Mutex(
            State(
                proven: ExpiringCache(limit: configuration.limit),
                refused: ExpiringCache(limit: configuration.limit)))
    }

    package enum Query: Hashable { case login, push }

    private let others = Mutex<[Query: VerifiedCredentialCache]>([:])

    /// Returns the cache, with the same lifetimes, for verdicts on an action other than pulling.
    package func cache(for question: Query) -> VerifiedCredentialCache {
        others.withLock { others in
            let cache = others[question] ?? VerifiedCredentialCache(configuration, now: now)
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
    ///   - verify: requests content of the repository with these credentials, and returns if the upstream
    ///     serves it. Status 401, 403 or 404 rejects the credentials, but 404 rejects only this call if they
    ///     were valid before. Any other failure means that the upstream is unreachable.
    public func admits(
        _ credential: UpstreamCredential, to repository: Repository, client: String? = nil,
        verify: @escaping @Sendable () async throws(UpstreamFailure) -> Void
    ) async -> Bool {
        let key = key(credential, repository)
        let address = AddressBlock(client)
        switch step(key, address) {
        case .known(let verdict): return verdict
        case .join(let proof): return (try? await proof.value()) ?? false
        case .verify(let proof):
            Task.detached {
                var failure: UpstreamFailure?
                do throws(UpstreamFailure) { try await verify() } catch { failure = error }
                proof.fulfil(self.judge(failure, key, address))
            }
            return (try? await proof.value()) ?? false
        }
    }

    /// Replaces the cached verdict for credentials that the upstream has just rejected.
    public func refused(_ credential: UpstreamCredential, to repository: Repository) {
        let key = key(credential, repository)
        state.withLock { refuse(key, &$0) }
    }

    private func key(_ credential: UpstreamCredential, _ repository: Repository) -> KeyedHash.Value {
        switch credential {
        case .basic(let user, let password): hash("basic", user, password, repository.description)
        case .bearer(let token): hash("bearer", token, repository.description)
        }
    }

    private func step(_ key: KeyedHash.Value, _ address: AddressBlock) -> Step {
        let now = now()
        return state.withLock { state in
            let proven = state.proven.value(for: key, now: now)
            if let proven, now - proven < configuration.freshFor { return .known(true) }
            if state.refused.value(for: key, now: now) != nil { return .known(false) }
            if let proof = state.proofs[key] { return .join(proof) }
            guard state.proofs.count < configuration.proofsAtMost,
                proven != nil || state.guesses.consumeAttempt(address, now: now) == nil
            else { return .known(proven != nil) }
            let proof = OneShot<Bool>()
            state.proofs[key] = proof
            return .verify(proof)
        }
    }

    private func judge(_ failure: UpstreamFailure?, _ key: KeyedHash.Value, _ address: AddressBlock) -> Bool {
        let now = now()
        return state.withLock { state in
            state.proofs[key] = nil
            switch failure {
            case nil:
                state.refused.remove(key)
                state.proven.set(now, for: key, until: now + max(configuration.grace, configuration.freshFor))
                state.guesses.refundAttempt(address, now: now)
                return true
            case .refused(let refusal)
            where refusal.isNotFound && state.proven.value(for: key, now: now) != nil:
                // The requested content is gone, but the rest of the repository may still be accessible.
                return false
            case .refused(let refusal) where [401, 403, 404, 410].contains(refusal.status):
                refuse(key, &state)
                return false
            default:
                // An upstream outage does not count as a failed attempt.
                state.guesses.refundAttempt(address, now: now)
                return state.proven.value(for: key, now: now) != nil
            }
        }
    }

    private func refuse(_ key: KeyedHash.Value, _ state: inout State) {
        state.proven.remove(key)
        state.refused.set((), for: key, until: now() + configuration.refusedFor)
    }
}
