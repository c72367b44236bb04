import Glibc
import Support

/// Retry delays and timeouts for requests that have no alternative source. The node retries because the go
/// command and container engines give up at the first error, but wait indefinitely for a response.
public struct UpstreamRetryPolicy: Sendable, Equatable {
    /// The delays before successive retries of a request that a reachable server failed.
    public var pauses: [Duration] = [.milliseconds(300), .seconds(1), .seconds(3)]
    /// The longest `Retry-After` delay that is honored.
    public var longestPause: Duration = .seconds(60)
    /// How long a request waits for an unreachable upstream, counted from its start. Once the outage has
    /// lasted this long, a request waits only for the next probe.
    public var outage: Duration = .seconds(5)
    /// How long requests fail at once after the first failed probe. Each further one doubles it, up to the maximum.
    package var initialBackoff: Duration = .seconds(1)
    package var maximumBackoff: Duration = .seconds(2)
    /// The shortest time after which an upstream is presumed silent.
    package var quiet: Duration = .seconds(1)
    /// The longest such time, unless connections are known to need more, and that of an upstream which has not
    /// responded yet. A server that has accepted the request gets the sum of both.
    package var signOfLife: Duration = .milliseconds(2500)

    public init() {}

    /// A policy that never retries and never waits for an unreachable upstream.
    package static var none: UpstreamRetryPolicy {
        var retryPolicy = UpstreamRetryPolicy()
        (retryPolicy.pauses, retryPolicy.outage) = ([], .zero)
        return retryPolicy
    }
}

/// A pure value that decides whether and when a failed request is retried.
package struct Retries: Sendable {
    private let retryPolicy: UpstreamRetryPolicy
    private var pauses: ArraySlice<Duration>
    private let start: ContinuousClock.Instant

    package init(_ retryPolicy: UpstreamRetryPolicy, now: ContinuousClock.Instant) {
        (self.retryPolicy, start) = (retryPolicy, now)
        pauses = retryPolicy.pauses[...]
    }

    /// Returns the delay before the next attempt, or nil if the request should not be retried.
    package mutating func pause(after failure: UpstreamFailure, now: ContinuousClock.Instant) -> Duration? {
        switch failure {
        // The site's node has already retried, and the transport has tried the other nodes.
        case .refused where failure.isOfSite, .unreachable where failure.isOfSite: return nil
        case .refused(let refusal) where refusal.reportsOutage: return nil
        case .refused(let refusal) where [429, 502, 503, 504].contains(refusal.status):
            let asked = refusal.retryPause(now: HTTPDate(seconds: Int64(time(nil)))) ?? .zero
            guard asked <= retryPolicy.longestPause, let pause = pauses.popFirst() else { return nil }
            return max(pause, asked)
        // Retry only once: 500 is also returned for content that cannot be built, which is permanent.
        case .refused(let refusal) where refusal.status == 500: return once()
        case .unusable: return once()
        case .unreachable, .timeout(_, .connecting, _):
            return now - start < retryPolicy.outage ? once() : nil
        case .cutShort, .timeout(_, .receiving, _): return pauses.popFirst()
        case .refused, .backingOff, .tooLong, .unable, .cancelled, .timeout(_, .waiting, _): return nil
        }
    }

    private mutating func once() -> Duration? {
        guard pauses.count == retryPolicy.pauses.count else { return nil }
        return pauses.popFirst()
    }
}

extension UpstreamErrorResponse {
    /// Returns the delay in `Retry-After`, which is given in seconds or as a date (RFC 9110, section 10.2.3).
    package func retryPause(now: HTTPDate) -> Duration? {
        guard let retryAfter else { return nil }
        if let seconds = Int64(retryAfter) { return seconds >= 0 ? .seconds(min(seconds, 1 << 32)) : nil }
        return HTTPDate(retryAfter).map { .seconds(max(0, $0.seconds - now.seconds)) }
    }
}

extension UpstreamPool {
    /// Tries the upstreams in order until one succeeds, retrying transient failures.
    /// - Parameters:
    ///   - mayWait: Whether to wait for upstreams that are down after all others have failed.
    ///   - ask: Sends the request. It receives the deadline for that wait.
    /// - Returns: The first successful result and the index of its upstream.
    package func first<Success>(
        of locations: [Fallback<Upstream>], mayWait: Bool,
        _ ask: (_ upstream: Upstream, _ restDeadline: ContinuousClock.Instant?) async throws(UpstreamFailure)
            -> Success
    ) async throws(UpstreamFailure) -> (Success, index: Int) {
        let deadline = restDeadline
        return try await withRetries { () throws(UpstreamFailure) in
            var waits = mayWait && locations.count == 1
            while true {
                do throws(UpstreamFailure) {
                    return try await locations.firstSuccess { location throws(UpstreamFailure) in
                        try await ask(location, waits ? deadline : nil)
                    }
                } catch {
                    guard mayWait, !waits, case .backingOff = error else { throw error }
                    waits = true
                }
            }
        }
    }

    /// The deadline until which a request that starts now waits for the end of an outage.
    package var restDeadline: ContinuousClock.Instant { clock.now + retryPolicy.outage }

    /// Runs `ask`, retrying transient failures.
    package func withRetries<Success>(
        _ ask: () async throws(UpstreamFailure) -> Success
    ) async throws(UpstreamFailure) -> Success {
        var retries = Retries(retryPolicy, now: clock.now)
        while true {
            do throws(UpstreamFailure) { return try await ask() } catch {
                guard let pause = retries.pause(after: error, now: clock.now) else { throw error }
                do { try await clock.sleep(for: pause) } catch { throw .cancelled }
            }
        }
    }
}
