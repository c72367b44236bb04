/// Limits repeated work to 5 % of the time, after a burst of five seconds.
struct WorkBudget {
    typealias Instant = ContinuousClock.Instant

    private static let timePerWork = 20
    private static let burst = Duration.seconds(5)

    /// When the work so far has been paid for.
    private var paidUntil: Instant?

    func isSpent(now: Instant) -> Bool { (paidUntil ?? now) - now > Self.burst * Self.timePerWork }

    mutating func charge(since start: Instant, now: Instant) {
        paidUntil = max(paidUntil ?? now, now) + (now - start) * Self.timePerWork
    }
}
