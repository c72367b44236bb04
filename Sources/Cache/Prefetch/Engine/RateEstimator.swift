/// Estimates the remaining time from the transfer rate of the last 30 seconds.
package struct RateEstimator: Sendable {
    private static let window = Duration.seconds(30)
    /// The shortest observation that gives a meaningful rate.
    private static let least = Duration.seconds(3)
    private var samples: [(bytes: Int64, at: ContinuousClock.Instant)] = []

    package init() {}

    package mutating func note(_ bytes: Int64, at now: ContinuousClock.Instant) {
        samples.append((bytes, now))
        samples.removeFirst(samples.firstIndex { now - $0.at <= Self.window } ?? 0)
    }

    /// Returns the seconds needed for `rest` bytes, or nil if no bytes are arriving or there are too few
    /// samples.
    package func seconds(for rest: Int64) -> Int? {
        guard let first = samples.first, let last = samples.last, last.at - first.at >= Self.least,
            last.bytes > first.bytes
        else { return nil }
        let rate = Double(last.bytes - first.bytes) / ((last.at - first.at) / .seconds(1))
        return Int(clamping: Int64(min(Double(rest) / rate, 1e9).rounded(.up)))
    }
}
