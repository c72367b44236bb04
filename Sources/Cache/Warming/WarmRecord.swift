import Bandwidth
import FoundationEssentials
import NodeConfig

/// The persisted record of a list's runs.
struct WarmRecord: Codable, Sendable, Equatable {
    /// When this node first saw the list. Earlier scheduled times are not made up for.
    var known: Date
    /// When the last finished run began. A run is finished once everything was tried or its time window
    /// ended.
    var began: Date?
    var ended: Date?
    var files = 0
    var bytes: Int64 = 0
    var failed = 0
    /// The first failure and its reason.
    var failure: String?

    /// Returns whether a scheduled start has passed since the last run, either just now or while the node was
    /// down.
    /// - Parameter clock: converts an instant to wall-clock time.
    mutating func isDue(_ times: WarmSchedule, now: Date, clock: (Date) -> WeekTime) -> Bool {
        // Clamp future timestamps to now, so that a clock that was once ahead cannot block warming.
        (known, began) = (min(known, now), began.map { min($0, now) })
        guard let minutes = times.minutesSinceStart(at: clock(now)) else { return false }
        let minute = (now.timeIntervalSince1970 / 60).rounded(.down) * 60
        var start = Date(timeIntervalSince1970: minute - Double(minutes) * 60)
        // When daylight saving time ends, the start was an hour earlier than the wall clock suggests.
        if let more = times.minutesSinceStart(at: clock(start)), more <= 60 { start -= Double(more) * 60 }
        return start > began ?? known
    }
}
