import Bandwidth
import FleetModel
import FleetPlan
import Support

import struct FoundationEssentials.Date

/// The monotonic and wall clocks of the fleet's drivers, which a test can replace.
package struct FleetClock: Sendable {
    package let monotonic: any MonotonicClock
    private let date: @Sendable () -> Date
    private let created: ContinuousClock.Instant
    private let windows = Watched(WindowTime())

    package init(
        _ monotonic: any MonotonicClock = ContinuousClock(), date: @escaping @Sendable () -> Date = { .now }
    ) {
        self.monotonic = monotonic
        self.date = date
        created = monotonic.now
    }

    package var now: ContinuousClock.Instant { monotonic.now }
    /// Since 1970, by this machine's clock.
    package var milliseconds: Int64 { Int64(date().timeIntervalSince1970 * 1000) }
    package var seconds: Int64 { milliseconds / 1000 }
    /// In seconds. It changes only when this machine's clock is set.
    package var offset: Int64 { seconds - (now - created).components.seconds }

    /// Since 1970, by the head office's clock if this machine's differs from it.
    var agreedSeconds: Int64 { windows.value.correction(of: seconds, at: now) ?? seconds }

    /// The time for replies. A corrected time is not passed on, because nodes that report to each other would keep it forever.
    package var undisputedTime: Int64? {
        windows.value.correction(of: seconds, at: now) == nil ? seconds : nil
    }

    /// Records the time in a reply, or nil if there is none, and returns whether windows can open from now on.
    func synchronize(with time: Int64?) -> Bool { windows.update { $0.synchronize(with: time, at: now) } }

    /// Nil before the first report, and in a time zone whose rules cannot be read.
    func weekTime(in zone: String?) -> WeekTime? {
        guard let time = windows.value.time(system: seconds, at: now) else { return nil }
        guard let zone else { return WeekTime(unix: time) }
        return Self.rules(of: zone)?.weekTime(at: time)
    }

    /// Like `tzset`, reads the file each time, because it may change while the node runs.
    static func rules(of zone: String) -> TimeZoneRules? {
        guard !zone.utf8.contains(UInt8(ascii: ".")) else { return nil }
        return try? TimeZoneRules(parsing: TextFile("/usr/share/zoneinfo/\(zone)", limit: 1 << 20).bytes)
    }
}
