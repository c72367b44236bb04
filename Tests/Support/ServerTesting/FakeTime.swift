import struct FoundationEssentials.Date

/// The wall-clock time at which fake clocks start: 2027-01-15 08:00 UTC. Fixtures contain it, so it cannot change.
///
/// Never compare it with the real clock. If the code under test reads that clock, set the fake one to `Date.now`.
package enum FakeTime {
    /// Since 1970.
    package static let seconds: Int64 = 1_800_000_000
    /// Since 1970.
    package static let milliseconds = seconds * 1000
    package static let date = Date(timeIntervalSince1970: Double(seconds))
}
