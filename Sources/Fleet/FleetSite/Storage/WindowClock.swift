import Bandwidth
import FleetModel
import Glibc
import Support

/// The time by which a site opens windows: the head office's if this machine's clock disagrees with it.
struct WindowClock: Sendable {
    private struct State {
        /// Whether the head office has been asked since the node started.
        var isReady = false
        var reference: (time: Int64, at: ContinuousClock.Instant)?
    }

    /// In seconds. A reply can take a third of this to arrive.
    private static let tolerance: Int64 = 60

    private let state = Watched(State())

    static var systemTime: Int64 { Int64(time(nil)) }

    private var correctedTime: Int64? {
        guard let reference = state.value.reference else { return nil }
        let time = reference.time + (ContinuousClock.now - reference.at).components.seconds
        return abs(time - Self.systemTime) > Self.tolerance ? time : nil
    }

    /// The time for replies. A corrected time is not passed on, because nodes that report to each other would keep it forever.
    var undisputedTime: Int64? { correctedTime == nil ? Self.systemTime : nil }

    /// Records the time in a reply, or nil if there is none.
    /// - Returns: whether this is the first call, before which all windows are closed.
    func synchronize(with time: Int64?) -> Bool {
        state.update { state in
            if let time { state.reference = (time, .now) }
            return !exchange(&state.isReady, with: true)
        }
    }

    /// In a time zone whose rules cannot be read, windows stay closed.
    func isOpen(_ hours: WeekHours, in zone: String?) -> Bool {
        guard state.value.isReady else { return false }
        let now = correctedTime ?? Self.systemTime
        guard let zone else { return hours.contains(WeekTime(unix: now)) }
        return Self.rules(of: zone).map { hours.contains($0.weekTime(at: now)) } ?? false
    }

    /// Like `tzset`, reads the file each time, because it may change while the node runs.
    static func rules(of zone: String) -> TimeZoneRules? {
        guard !zone.utf8.contains(UInt8(ascii: ".")) else { return nil }
        return try? TimeZoneRules(parsing: TextFile("/usr/share/zoneinfo/\(zone)", limit: 1 << 20).bytes)
    }
}
