import Support
import Synchronization
import Upstream

/// Tracks a registry's rate limits by endpoint and credentials. No request is sent before the time given in a
/// 429.
package final class RateLimitTracker: Sendable {
    private struct Key: Hashable {
        /// The endpoint, by name.
        let upstream: String
        let login: CredentialKey
        let kind: UpstreamRegistryRequest.Kind
    }

    private struct State {
        var backoffs = ExpiringCache<Key, ContinuousClock.Instant>(limit: 4096)
        var latest: UpstreamRateLimit?
    }

    /// The backoff after a 429 without a retry time, and the maximum backoff. A registry that asks for a day
    /// is retried within the hour.
    static let rest = (usual: Duration.seconds(60), longest: Duration.seconds(3600))

    private let state = Mutex(State())

    /// - Throws: `.refused` with 429 and the remaining seconds while requests of this kind are in backoff.
    func check(_ kind: UpstreamRegistryRequest.Kind, _ login: CredentialKey, at upstream: String)
        throws(UpstreamFailure)
    {
        guard let left = left(kind, login, at: upstream) else { return }
        throw .refused(
            UpstreamErrorResponse(
                upstream: upstream, status: 429, retryAfter: String(max(1, left.components.seconds + 1))))
    }

    /// Returns the remaining backoff for requests of this kind, or nil if there is none.
    func left(_ kind: UpstreamRegistryRequest.Kind, _ login: CredentialKey, at upstream: String) -> Duration?
    {
        let now = ContinuousClock.now
        let key = Key(upstream: upstream, login: login, kind: kind)
        let until = state.withLock { $0.backoffs.value(for: key, now: now) }
        return until.map { $0 - now }
    }

    /// The rate limit that the registry last reported.
    package var latest: UpstreamRateLimit? { state.withLock { $0.latest } }

    package func note(_ limit: UpstreamRateLimit) { state.withLock { $0.latest = limit } }

    /// - Parameter upstream: the endpoint that received the request.
    func refused(
        _ refusal: UpstreamErrorResponse, _ kind: UpstreamRegistryRequest.Kind, _ login: CredentialKey,
        at upstream: String,
        date: HTTPDate
    ) {
        guard refusal.status == 429 else { return }
        let told = refusal.retryPause(now: date) ?? Self.rest.usual
        let until = ContinuousClock.now + min(max(told, .seconds(1)), Self.rest.longest)
        let key = Key(upstream: upstream, login: login, kind: kind)
        state.withLock { $0.backoffs.set(until, for: key, until: until) }
    }
}
