import Glibc

import struct FoundationEssentials.Date

/// The store's time source, which tests can replace.
public struct StoreClock: Sendable {
    /// Wall clock time in milliseconds since 1970. It may jump.
    public let milliseconds: @Sendable () -> Int64
    /// Monotonic time in milliseconds since an arbitrary point.
    package let uptime: @Sendable () -> Int64

    /// - Parameter uptime: if nil, `milliseconds` also serves as the monotonic clock.
    public init(
        milliseconds: @escaping @Sendable () -> Int64, uptime: (@Sendable () -> Int64)? = nil
    ) {
        self.milliseconds = milliseconds
        self.uptime = uptime ?? milliseconds
    }

    public var now: Date { Date(milliseconds: milliseconds()) }

    /// The system's coarse clocks, accurate to a few milliseconds. They are cheap enough to read on every
    /// hit.
    public static let system = StoreClock(
        milliseconds: { read(CLOCK_REALTIME_COARSE) }, uptime: { read(CLOCK_MONOTONIC_COARSE) })

    private static func read(_ clock: clockid_t) -> Int64 {
        var time = timespec()
        clock_gettime(clock, &time)
        return Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000
    }
}

extension Date {
    package init(milliseconds: Int64) {
        self.init(timeIntervalSince1970: Double(milliseconds) / 1000)
    }

    /// Milliseconds since 1970, as the index stores times.
    package var milliseconds: Int64 { Int64((timeIntervalSince1970 * 1000).rounded()) }
}
