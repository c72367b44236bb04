import Support

/// A circuit breaker that keeps requests from each waiting for a timeout while an upstream is down. During an
/// outage, only an occasional probe is sent. It is a pure value: callers pass in the time.
///
/// A failure may be specific to one path, such as a module that cannot be built or a broken redirect target.
/// A failed request therefore only triggers a probe, and other requests continue. The breaker opens if the
/// probe fails too.
public struct CircuitBreaker: Sendable, Equatable {
    public typealias Instant = ContinuousClock.Instant

    public struct Configuration: Sendable, Equatable {
        /// The first backoff period. Each failed probe doubles it.
        public var initialBackoff: Duration = .seconds(1)
        public var maximumBackoff: Duration = .seconds(2)

        public init() {}
    }

    public enum State: Sendable, Equatable {
        case closed
        /// A request failed, and a probe is checking whether the whole upstream is down.
        case suspected
        case open(until: Instant, rest: Duration)
        case probing(rest: Duration)
    }

    public enum Admission: Sendable, Equatable {
        case pass
        /// This caller, and no other, must send a probe and report the result.
        case probe
        /// Another caller is probing.
        case probing
        case rest(Duration)
    }

    public private(set) var state: State = .closed
    /// When the upstream last sent any response.
    public private(set) var lastAnswer: Instant?
    /// When the breaker opened, or nil if requests are allowed.
    public private(set) var backoffStart: Instant?
    public let configuration: Configuration

    public init(_ configuration: Configuration = Configuration()) {
        self.configuration = configuration
    }

    /// Whether the breaker is open, so that only probes are sent.
    public var isBackingOff: Bool { backoffStart != nil }

    /// Returns whether a request may be sent now. After `.probe`, the caller must call `probed`.
    public mutating func admit(now: Instant) -> Admission {
        switch state {
        case .closed, .suspected: return .pass
        case .probing: return .probing
        case .open(let until, let rest):
            guard now >= until else { return .rest(until - now) }
            state = .probing(rest: rest)
            return .probe
        }
    }

    /// Records that the upstream responded, with any status.
    public mutating func answered(now: Instant) {
        (lastAnswer, backoffStart) = (now, nil)
        state = .closed
    }

    /// Records that a request sent at `start` failed in a way that may indicate an outage.
    /// - Returns: Whether this caller, and no other, must send a probe and report the result.
    public mutating func failed(since start: Instant, now: Instant) -> Bool {
        // Another request got a response in the meantime or shortly before.
        if let lastAnswer, lastAnswer >= min(start, now - configuration.initialBackoff) { return false }
        guard state == .closed else { return false }
        state = .suspected
        return true
    }

    /// Records the result of a probe. A failure is ignored unless a probe is in flight.
    public mutating func probed(isAlive: Bool, now: Instant) {
        if isAlive { return answered(now: now) }
        let rest: Duration
        switch state {
        case .suspected: rest = configuration.initialBackoff
        case .probing(let last):
            rest = Backoff(initial: last, maximum: configuration.maximumBackoff).delay(doublings: 1)
        case .closed, .open: return
        }
        backoffStart = backoffStart ?? now
        state = .open(until: now + rest, rest: rest)
    }
}
