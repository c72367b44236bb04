/// Finds the codes whose problems begin and end too often to report each change. One that flaps delays no other code.
struct FlapDetector: Sendable {
    /// The number of changes of one code that may follow each other quickly.
    private static let burst = 10

    /// When each code will have regained its whole burst.
    private var recovery: [String: ContinuousClock.Instant] = [:]

    /// - Parameter period: the time in which a code regains one change.
    func isFlapping(_ code: String, period: Duration, at now: ContinuousClock.Instant) -> Bool {
        recovery[code].map { $0 - now > period * (Self.burst - 1) } ?? false
    }

    /// Counts one reported change of each code.
    mutating func record(_ codes: Set<String>, period: Duration, at now: ContinuousClock.Instant) {
        recovery = recovery.filter { $0.value > now }
        for code in codes {
            recovery[code] = min((recovery[code] ?? now) + period, now + period * Self.burst)
        }
    }
}
