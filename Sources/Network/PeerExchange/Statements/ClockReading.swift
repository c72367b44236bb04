internal import Glibc
internal import Gossip
internal import Support

/// A node's clocks at one moment. All times are in milliseconds.
package struct ClockReading: Hashable, Sendable {
    /// Identifies the boot of the machine. Never 0.
    package var boot: UInt64
    /// The time since that boot, including suspension.
    package var uptime: Int64
    /// The wall clock, which may be wrong.
    package var wall: Int64
    /// The time since the node's process started. Unlike the uptime, this bounds the age of everything from
    /// another boot, because a data directory can move to a machine that has been running for long.
    package var running: Int64

    package init(boot: UInt64, uptime: Int64, wall: Int64, running: Int64) {
        (self.boot, self.uptime, self.wall, self.running) = (boot, uptime, wall, running)
    }

    /// Reads this machine's boot clock.
    package init(wall: Int64) {
        let start = Self.firstUptime
        let uptime = Self.readUptime()
        self.init(boot: Self.currentBoot, uptime: uptime, wall: wall, running: uptime - start)
    }

    /// Returns whether a wall time can be right. A machine without a clock starts before the build date.
    static func isPlausible(_ wall: Int64) -> Bool { wall >= TrustedClock.build.seconds * 1000 }

    private static let firstUptime = readUptime()

    /// If the kernel's ID is unavailable, each process counts as a boot of its own.
    private static let currentBoot: UInt64 = {
        guard let file = try? TextFile("/proc/sys/kernel/random/boot_id") else {
            return .random(in: 1...UInt64.max)
        }
        return AnswerID(Digest(of: file.bytes)).rawValue
    }()

    private static func readUptime() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000
    }
}
