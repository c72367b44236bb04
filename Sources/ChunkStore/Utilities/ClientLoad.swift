/// Tells from the growth of a counter whether clients keep the node busy.
///
/// Times are in nanoseconds of the caller's clock.
struct ClientLoad: Sendable {
    /// The bytes per second from which the node counts as busy.
    private static let busyRate = 1e6
    private static let shortestInterval: UInt64 = 100_000_000

    private let servedBytes: @Sendable () -> Int
    private var last: (bytes: Int, time: UInt64)

    init(servedBytes: @escaping @Sendable () -> Int, now: UInt64) {
        self.servedBytes = servedBytes
        last = (servedBytes(), now)
    }

    /// Returns whether the node was busy since the last sample. False if that was too recent to tell.
    mutating func sample(now: UInt64) -> Bool {
        guard now >= last.time + Self.shortestInterval else { return false }
        let before = exchange(&last, with: (servedBytes(), now))
        return Double(last.bytes - before.bytes) >= Self.busyRate * Double(now - before.time) / 1e9
    }
}
