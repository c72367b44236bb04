import Support

/// A token bucket rate limiter.
///
/// The caller supplies the time.
struct TokenBucket: Sendable {
    /// Units of work per second.
    let rate: Int64
    /// The nanoseconds of idle time whose allowance may be spent at once.
    private let burst: Int64
    /// The time at which the work so far is paid off, in nanoseconds of the caller's clock.
    private var paid: Int64

    /// - Parameter isFull: whether the burst is available from the start.
    init(rate: Int64, burst: Duration = .seconds(1), isFull: Bool = false, now: UInt64) {
        self.rate = max(1, rate)
        self.burst = Int64(burst.nanoseconds)
        paid = Int64(now) - (isFull ? self.burst : 0)
    }

    /// Accounts for `units` of completed work.
    /// - Returns: the nanoseconds to wait before doing more.
    mutating func spend(_ units: Int, now: UInt64) -> UInt64 {
        paid = max(paid, Int64(now) - burst) + Int64(Double(units) / Double(rate) * 1e9)
        return UInt64(max(0, paid - Int64(now)))
    }
}
