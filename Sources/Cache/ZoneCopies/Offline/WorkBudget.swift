/// Limits repeated work to 5 % of the time, after a burst of five seconds.
struct WorkBudget {
    private static let timePerWork = 20
    private static let burst = Duration.seconds(5)

    /// When the work so far has been paid for.
    private var paidUntil = ContinuousClock.now

    var isSpent: Bool { paidUntil - .now > Self.burst * Self.timePerWork }

    mutating func charge(since start: ContinuousClock.Instant) {
        paidUntil = max(paidUntil, .now) + (.now - start) * Self.timePerWork
    }
}
