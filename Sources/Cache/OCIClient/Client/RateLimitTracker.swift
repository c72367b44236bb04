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
        /// The last pause after a 429 without a retry time, unless a request has succeeded since.
        var guessedPauses = ExpiringCache<Key, Duration>(limit: 4096)
        var latest: UpstreamRateLimit?
        /// When the window of `latest` has passed.
        var latestExpiry = ContinuousClock.now
        /// The end of the longest pause, for any identity and kind of request.
        var pausedUntil = ContinuousClock.now
    }

    private static let shortestPause = Duration.seconds(1)
    /// Without a retry time, the pause doubles with each refusal up to this length.
    private static let longestGuessedPause = Duration.seconds(60)
    /// A registry that asks for a day is retried within the hour.
    private static let longestPause = Duration.seconds(3600)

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

    /// Like `latest`, but nil once the limit's window has passed.
    var current: UpstreamRateLimit? { state.withLock { $0.latestExpiry > .now ? $0.latest : nil } }

    /// Whether any requests are paused after a 429.
    var isPaused: Bool { state.withLock { $0.pausedUntil > .now } }

    package func note(_ limit: UpstreamRateLimit) {
        // A report without a window counts for an hour.
        let window = Duration.seconds(min(max(limit.window ?? 3600, 1), 86_400))
        state.withLock { state in
            state.latest = limit
            state.latestExpiry = .now + window
        }
    }

    /// Starts a pause after a 429.
    /// - Parameter upstream: the endpoint that received the request.
    func refused(
        _ refusal: UpstreamErrorResponse, _ kind: UpstreamRegistryRequest.Kind, _ login: CredentialKey,
        at upstream: String,
        date: HTTPDate
    ) {
        guard refusal.status == 429 else { return }
        let key = Key(upstream: upstream, login: login, kind: kind)
        let now = ContinuousClock.now
        state.withLock { state in
            if let told = refusal.retryPause(now: date) {
                let until = now + min(max(told, Self.shortestPause), Self.longestPause)
                state.pausedUntil = max(state.pausedUntil, until)
                return state.backoffs.set(until, for: key, until: until)
            }
            // Requests that were sent together count as one refusal.
            guard state.backoffs.value(for: key, now: now) == nil else { return }
            let previous = state.guessedPauses.value(for: key, now: now)
            let pause = previous.map { min($0 * 2, Self.longestGuessedPause) } ?? Self.shortestPause
            state.guessedPauses.set(pause, for: key, until: now + pause + Self.longestGuessedPause)
            state.pausedUntil = max(state.pausedUntil, now + pause)
            state.backoffs.set(now + pause, for: key, until: now + pause)
        }
    }

    /// Makes the next pause the shortest again.
    func succeeded(_ kind: UpstreamRegistryRequest.Kind, _ login: CredentialKey, at upstream: String) {
        state.withLock { state in
            guard state.guessedPauses.count > 0 else { return }
            state.guessedPauses.remove(Key(upstream: upstream, login: login, kind: kind))
        }
    }
}
