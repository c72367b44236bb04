/// Keeps the sidecar from fighting with a program that undoes each repair of a file at once.
struct RepairLimiter {
    static let pause = Duration.seconds(60)
    private static let limit = 8
    /// A repair that is needed again within this time was undone at once.
    private static let window = Duration.seconds(4)

    private struct Streak {
        var count: Int
        /// The earliest time of the next repair.
        var next: ContinuousClock.Instant
    }

    private var streaks: [String: Streak] = [:]

    /// Returns whether the file may be repaired now, and counts that repair.
    mutating func admit(_ file: String, at now: ContinuousClock.Instant) -> Bool {
        streaks = streaks.filter { now < $0.value.next + Self.window }
        let streak = streaks[file] ?? Streak(count: 0, next: now)
        guard now >= streak.next else { return false }
        let count = streak.count + 1
        streaks[file] = Streak(count: count, next: count < Self.limit ? now : now + Self.pause)
        return true
    }
}
