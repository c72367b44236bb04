import Bandwidth
import Support

/// The schedule of a warm list in local time: weekly start times and an optional end time.
package struct WarmSchedule: Sendable, Equatable {
    /// A time of day on certain weekdays, such as `Mon-Fri 22:00`.
    package struct Start: Sendable, Equatable {
        package let days: Set<Int>
        /// Minutes since midnight.
        package let minute: Int

        package init(parsing text: String) throws(WeekHoursError) {
            let words = text.split(separator: " ")
            let minute = try WeekHours.minute(words.last ?? "")
            let days = try WeekHours.days(words.dropLast())
            // 24:00 is 00:00 on the next day.
            self.days = minute < WarmSchedule.day ? days : Set(days.map { ($0 + 1) % 7 })
            self.minute = minute % WarmSchedule.day
        }
    }

    fileprivate static let day = 24 * 60
    private static let week = 7 * day

    package var starts: [Start]
    /// Minutes since midnight; if nil, a run continues until it is complete.
    package var end: Int?

    package init(_ starts: [Start] = [], until end: Int? = nil) { (self.starts, self.end) = (starts, end) }

    /// Minutes since the most recent start; 0 at a start time.
    package func minutesSinceStart(at time: WeekTime) -> Int? {
        let now = time.day * Self.day + time.minute
        return starts.flatMap { start in
            start.days.map { (now - $0 * Self.day - start.minute + Self.week) % Self.week }
        }.min()
    }

    package func minutesToStart(at time: WeekTime) -> Int? {
        let now = time.day * Self.day + time.minute
        return starts.flatMap { start in
            start.days.map { day in
                let left = (day * Self.day + start.minute - now + Self.week) % Self.week
                return left == 0 ? Self.week : left
            }
        }.min()
    }

    /// The minutes available to a run that starts at `time`.
    package func minutesToEnd(at time: WeekTime) -> Int? {
        end.map { end in
            let left = (end - time.minute + Self.day) % Self.day
            return left == 0 ? Self.day : left
        }
    }
}
