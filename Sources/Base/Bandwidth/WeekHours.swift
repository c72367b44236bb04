import Glibc

/// A time of the week in this machine's local time.
public struct WeekTime: Sendable, Equatable {
    /// Monday is 0.
    public var day: Int
    /// Minutes since midnight.
    public var minute: Int

    public init(day: Int, minute: Int) { (self.day, self.minute) = (day, minute) }

    /// Converts a Unix time to local time. The time zone rules are reloaded, because they may change while
    /// the node runs.
    public init(unix seconds: Int64) {
        var (time, parts) = (time_t(seconds), tm())
        tzset()
        localtime_r(&time, &parts)
        self.init(day: Int(parts.tm_wday + 6) % 7, minute: Int(parts.tm_hour) * 60 + Int(parts.tm_min))
    }

    public static var now: WeekTime { WeekTime(unix: Int64(time(nil))) }
}

/// An error in the syntax of a weekly time range.
public struct WeekHoursError: Error, Equatable, CustomStringConvertible {
    public let description: String

    public init(description: String) { self.description = description }
}

/// A time range on certain days of the week, such as `Mon-Fri 22:00-06:00`.
public struct WeekHours: Sendable, Equatable, CustomStringConvertible {
    /// The days on which the range starts. Monday is 0.
    public let days: Set<Int>
    /// Minutes since midnight. The range ends on the next day if `end` is not after `start`.
    public let start: Int
    public let end: Int
    public let description: String

    static let dayNames = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"]
    private static let example = "use a form such as 22:00-06:00, Sat-Sun or Mon-Fri 08:00-18:00"

    /// Parses days, hours or both. Days without hours mean the whole day; hours without days mean every day.
    public init(parsing text: String) throws(WeekHoursError) {
        var words = text.split(separator: " ")[...]
        var (start, end) = (0, 24 * 60)
        if let last = words.last, last.contains(":") {
            let times = last.split(separator: "-", omittingEmptySubsequences: false)
            guard times.count == 2 else {
                throw WeekHoursError(description: "\"\(last)\" is not a time range; \(Self.example)")
            }
            start = try Self.minute(times[0])
            end = try Self.minute(times[1])
            guard start != end, start < 24 * 60 else {
                throw WeekHoursError(description: "\"\(last)\" is an empty time range; \(Self.example)")
            }
            words.removeLast()
        } else if words.isEmpty {
            throw WeekHoursError(description: "no hours are specified; \(Self.example)")
        }
        days = try Self.days(words)
        (self.start, self.end) = (start, end)
        description = text
    }

    /// Parses day names and ranges of days, which may wrap around Sunday. Empty input means every day.
    public static func days(_ words: some Sequence<Substring>) throws(WeekHoursError) -> Set<Int> {
        var days: Set<Int> = []
        for word in words {
            var ends: [Int] = []
            for name in word.split(separator: "-", omittingEmptySubsequences: false) {
                guard let day = dayNames.firstIndex(where: { $0.lowercased() == name.lowercased() }) else {
                    throw WeekHoursError(
                        description:
                            "\"\(name)\" is not a day; valid days are \(dayNames.joined(separator: ", "))")
                }
                ends.append(day)
            }
            guard let first = ends.first, let last = ends.last, ends.count <= 2 else {
                throw WeekHoursError(description: "\"\(word)\" is not a range of days; \(example)")
            }
            for step in 0...(last - first + 7) % 7 { days.insert((first + step) % 7) }
        }
        return days.isEmpty ? Set(0..<7) : days
    }

    /// Parses `HH:MM` into minutes since midnight. 24:00 is the end of the day.
    public static func minute(_ text: some StringProtocol) throws(WeekHoursError) -> Int {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, parts[0].utf8.count <= 2, parts[1].utf8.count == 2,
            parts.allSatisfy({ $0.utf8.allSatisfy { (0x30...0x39).contains($0) } }), let hour = Int(parts[0]),
            let minute = Int(parts[1]), minute < 60, hour * 60 + minute <= 24 * 60
        else {
            throw WeekHoursError(description: "\"\(text)\" is not a time; use a form such as 06:00 or 22:30")
        }
        return hour * 60 + minute
    }

    public func contains(_ time: WeekTime) -> Bool {
        if start < end { return days.contains(time.day) && time.minute >= start && time.minute < end }
        return time.minute >= start
            ? days.contains(time.day) : time.minute < end && days.contains((time.day + 6) % 7)
    }

    public static func == (left: WeekHours, right: WeekHours) -> Bool {
        (left.days, left.start, left.end) == (right.days, right.start, right.end)
    }
}
