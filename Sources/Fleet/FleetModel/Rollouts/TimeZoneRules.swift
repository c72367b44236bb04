import Bandwidth
import Glibc
import Support

/// The UTC offsets of a time zone, from its TZif file (RFC 8536). The C library knows only one zone per process.
package struct TimeZoneRules: Sendable {
    private var transitions: [(time: Int64, offset: Int64)] = []
    /// The rule after the last transition, such as `CET-1CEST,M3.5.0,M10.5.0/3`.
    private let footer: String

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        func number(_ width: Int) throws(WireError) -> Int64 {
            let bytes = try reader.readBytes(width)
            return bytes.reduce(bytes.first ?? 0 < 0x80 ? Int64(0) : -1) { $0 << 8 | Int64($1) }
        }
        // The data appears twice, with times of 32 and of 64 bits.
        for width in [4, 8] {
            guard try reader.readBytes(20).starts(with: "TZif".utf8) else {
                throw .malformed("not a time zone file")
            }
            var (counts, times, offsets) = ([Int](), [Int64](), [Int64]())
            for _ in 0..<6 { counts.append(Int(max(0, try number(4)))) }
            let (indicators, leapSeconds, nameBytes) = (counts[0] + counts[1], counts[2], counts[5])
            for _ in 0..<counts[3] { times.append(try number(width)) }
            let types = try reader.readBytes(times.count).map { Int($0) }
            for _ in 0..<counts[4] {
                offsets.append(try number(4))
                _ = try reader.readBytes(2)
            }
            _ = try reader.readBytes(nameBytes + leapSeconds * (width + 4) + indicators)
            guard types.max() ?? 0 < offsets.count else { throw .malformed("a transition has no offset") }
            transitions = zip([.min] + times, [0] + types).map { ($0, offsets[$1]) }
        }
        footer = String(decoding: bytes.dropLast().reversed().prefix { $0 != 0x0a }.reversed(), as: UTF8.self)
    }

    package func weekTime(at time: Int64) -> WeekTime {
        let parts = Self.calendar(time + offset(at: time))
        return WeekTime(day: Int(parts.tm_wday + 6) % 7, minute: Int(parts.tm_hour * 60 + parts.tm_min))
    }

    /// Returns the seconds east of UTC.
    func offset(at time: Int64) -> Int64 {
        let index = transitions.lastIndex { $0.time <= time } ?? 0
        return (index == transitions.count - 1 ? recurringOffset(at: time) : nil) ?? transitions[index].offset
    }

    /// Returns nil if the footer has no daylight saving time.
    private func recurringOffset(at time: Int64) -> Int64? {
        let fields = footer.split(separator: ",")
        guard fields.count == 3 else { return nil }
        // An abbreviation is either letters, or any text in angle brackets.
        let offsets: [Int64] = fields[0].split(separator: "<").filter { $0.last != ">" }
            .compactMap { $0.split(separator: ">").last }
            .flatMap { $0.split(whereSeparator: \.isLetter) }.map { -Self.seconds($0) }
        guard let standard = offsets.first else { return nil }
        let (summer, year) = (
            offsets.dropFirst().first ?? standard + 3600, Self.calendar(time + standard).tm_year
        )
        guard let start = Self.localTime(of: fields[1], in: year),
            let end = Self.localTime(of: fields[2], in: year)
        else { return nil }
        let (hasStarted, hasEnded) = (time + standard >= start, time + summer >= end)
        return (start < end ? hasStarted && !hasEnded : hasStarted || !hasEnded) ? summer : standard
    }

    /// Evaluates `Mmonth.week.weekday/time`, in which week 5 is the last.
    private static func localTime(of rule: Substring, in year: Int32) -> Int64? {
        let halves = rule.dropFirst().split(separator: "/")
        let numbers = (halves.first ?? "").split(separator: ".").compactMap { UInt8($0).map { Int32($0) } }
        guard numbers.count == 3 else { return nil }
        var first = tm()
        (first.tm_year, first.tm_mon, first.tm_mday) = (year, numbers[0] - 1, 1)
        var day = Int64(timegm(&first))
        let daysToWeekday = (numbers[2] - first.tm_wday + 7) % 7
        day += Int64(daysToWeekday + (numbers[1] - 1) * 7) * 86_400
        if calendar(day).tm_mon != first.tm_mon { day -= 7 * 86_400 }
        return day + seconds(halves.dropFirst().first ?? "2")
    }

    /// Parses `[-]hours[:minutes[:seconds]]`.
    private static func seconds(_ text: Substring) -> Int64 {
        var total: Int64 = 0
        for (part, unit) in zip(text.split(separator: ":"), [Int64(3600), 60, 1]) {
            total += abs(Int64(Int16(part) ?? 0)) * unit
        }
        return text.first == "-" ? -total : total
    }

    private static func calendar(_ seconds: Int64) -> tm {
        var (time, parts) = (time_t(seconds), tm())
        gmtime_r(&time, &parts)
        return parts
    }
}
