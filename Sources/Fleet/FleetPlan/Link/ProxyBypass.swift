import Support

/// Decides when, during one outage, a node requests its profile without the distributed proxy.
struct ProxyBypass: Sendable {
    private var attempts = 0
    private var next: ContinuousClock.Instant?

    /// Counts an attempt if one is due.
    /// - Parameter first: the pause after the first attempt, which then doubles.
    mutating func isDue(every first: Duration, at now: ContinuousClock.Instant) -> Bool {
        if let next, now < next { return false }
        next = now + Backoff(initial: first, maximum: max(first, .seconds(900))).delay(doublings: attempts)
        attempts += 1
        return true
    }
}
