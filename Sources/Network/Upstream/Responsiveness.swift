/// How quickly an upstream responds, and whether it has stopped responding. It is a pure value: callers pass in the
/// time.
///
/// `CircuitBreaker` decides whether requests are sent, which needs a failed probe. This type decides how long a client
/// that could be served from the cache waits for them.
package struct Responsiveness: Sendable, Equatable {
    package typealias Instant = ContinuousClock.Instant

    /// How long a silence is remembered after a client has last depended on it.
    package static let memory = Duration.seconds(120)
    /// A request gets half of these round trips before a probe is sent, which may need a new TLS connection.
    private static let roundTrips = 8

    /// Follows slower responses at once, and faster ones gradually.
    private var responseTime: Duration?
    private var lastAnswer: Instant?
    private var silence: Range<Instant>?
    /// When the last request that could not connect was sent, unless a response has arrived since.
    package private(set) var lastFailure: Instant?

    package init() {}

    /// Records a response with any status.
    /// - Parameter duration: how long it took, or nil if that says nothing about the link.
    package mutating func answered(after duration: Duration?, now: Instant) {
        lastAnswer = now
        silence = nil
        lastFailure = nil
        guard let duration else { return }
        responseTime = max(duration, responseTime.map { ($0 * 3 + duration) / 4 } ?? duration)
    }

    /// Records that a request sent at `start` found no working server.
    package mutating func failed(since start: Instant) {
        if !hasAnswered(since: start) { lastFailure = start }
    }

    /// Presumes that the upstream is silent from `start` until it responds.
    package mutating func presumeSilent(from start: Instant) {
        let begun = silence.flatMap { $0.contains(start) ? $0.lowerBound : nil }
        silence = (begun ?? start)..<(start + Self.memory)
    }

    package func hasAnswered(since start: Instant) -> Bool { lastAnswer.map { $0 >= start } ?? false }

    package func isSilent(now: Instant) -> Bool { silence?.contains(now) ?? false }

    /// Whether a silence has begun or is about to begin, so that probes must look for its end.
    package func needsProbes(now: Instant) -> Bool { silence.map { now < $0.upperBound } ?? false }

    /// Returns how long the upstream may send nothing before it counts as silent.
    package func timeout(_ policy: UpstreamRetryPolicy, atMost limit: Duration) -> Duration {
        min(limit, responseTime.map { max(policy.quiet, $0 * Self.roundTrips) } ?? policy.signOfLife)
    }
}
