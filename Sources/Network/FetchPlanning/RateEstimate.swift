package import Gossip

/// Measures the rate at which one source delivers, over all of its concurrent transfers.
///
/// Only the time during which a request is outstanding counts, and only samples that are large enough to show the
/// link instead of the round trip.
package struct RateEstimate: Sendable {
    /// How long a measurement is used.
    package static let lifetime = Duration.seconds(600)
    /// A sample of this many bytes counts however short it is.
    private static let largeSample: Int64 = 256 << 10
    /// A sample of this many bytes counts if it has lasted for `longSample`.
    private static let smallSample: Int64 = 32 << 10
    private static let longSample = Duration.milliseconds(250)

    private var last: (rate: Double, at: GossipTime)?
    private var sample: (start: GossipTime, end: GossipTime, bytes: Int64)?
    /// The number of outstanding requests.
    package private(set) var requests = 0

    package init() {}

    /// Returns the bytes per second and the age of the measurement, or nil if there is no recent one.
    package func measurement(now: GossipTime) -> (rate: Double, age: Duration)? {
        last.flatMap { now - $0.at < Self.lifetime ? ($0.rate, now - $0.at) : nil }
    }

    /// Records the start of a request.
    /// - Parameter delay: the time before any of its bytes can arrive.
    package mutating func begin(delay: Duration = .zero, now: GossipTime) {
        if requests == 0 { sample = (now + delay, now, 0) }
        requests += 1
    }

    package mutating func received(_ count: Int64, now: GossipTime) {
        guard let (start, _, before) = sample else { return }
        let bytes = before + count
        sample = (start, now, bytes)
        guard bytes >= Self.smallSample, now > start, now - start >= Self.longSample else { return }
        record(Double(bytes) / ((now - start) / .seconds(1)), now: now)
        sample = (now, now, 0)
    }

    package mutating func end(now: GossipTime) {
        requests = max(0, requests - 1)
        guard requests == 0, let (start, end, bytes) = sample else { return }
        sample = nil
        if bytes >= Self.largeSample, end > start {
            record(Double(bytes) / ((end - start) / .seconds(1)), now: now)
        }
    }

    package mutating func forget() { last = nil }

    /// Adds a sample. One that differs much from the estimate replaces it, because the link has changed.
    package mutating func record(_ rate: Double, now: GossipTime) {
        let known = measurement(now: now)?.rate ?? rate
        last = (rate > known * 2 || rate < known / 2 ? rate : (known + rate) / 2, now)
    }
}
