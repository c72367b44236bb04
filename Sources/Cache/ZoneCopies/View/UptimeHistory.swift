/// Decides from a node's own history whether it usually stays up (Sources/Cache/copies.md).
///
/// Running earns credit, and each restart or suspension costs a day of it. The length of an interruption does
/// not matter, so the wall clock is not needed, and a power cut costs all members of a site the same.
package struct UptimeHistory: Codable, Hashable, Sendable {
    private static let hour = 3600
    private static let day = 24 * hour

    /// In seconds, at most a week.
    private var credit = 0
    /// The seconds of running since the last interruption that was charged, at most an hour.
    private var sinceInterruption = 0
    package private(set) var isSteady = false

    package init() {}

    /// The values whose change is worth a write to disk.
    var milestones: [Int] { [credit / Self.hour, sinceInterruption / Self.hour, isSteady ? 1 : 0] }

    package mutating func run(seconds: Int) {
        credit = min(min(max(credit, 0), 7 * Self.day) + seconds, 7 * Self.day)
        sinceInterruption = min(min(max(sinceInterruption, 0), Self.hour) + seconds, Self.hour)
        if credit >= 2 * Self.day { isSteady = true }
    }

    /// Records a restart or a suspension. Those within an hour of running count as one.
    package mutating func interrupt() {
        guard sinceInterruption >= Self.hour else { return }
        (credit, sinceInterruption) = (max(credit, Self.day) - Self.day, 0)
        if credit < Self.day / 2 { isSteady = false }
    }
}
