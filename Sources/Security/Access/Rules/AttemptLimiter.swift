import Support
import Upstream

/// A token bucket per address that limits failed authentication attempts.
///
/// This is a plain value: its owner provides the lock and the clock.
struct AttemptLimiter: Sendable {
    typealias Instant = ContinuousClock.Instant

    private struct Bucket {
        var left: Double
        var at: Instant
    }

    /// The number of consecutive attempts that may fail.
    let burst: Int
    /// The time until one more attempt is allowed.
    let refill: Duration
    private var buckets: ExpiringCache<AddressBlock, Bucket>

    /// - Parameter addresses: the maximum number of tracked addresses. Beyond it, the oldest is dropped.
    init(burst: Int = 10, refill: Duration = .seconds(6), addresses: Int = 4096) {
        self.burst = burst
        self.refill = refill
        buckets = ExpiringCache(limit: addresses)
    }

    /// Consumes one attempt of the address.
    /// - Returns: nil if the attempt is allowed, otherwise the time until the next one.
    mutating func consumeAttempt(_ address: AddressBlock, now: Instant) -> Duration? {
        var bucket = current(address, now)
        guard bucket.left >= 1 else { return refill * (1 - bucket.left) }
        bucket.left -= 1
        store(bucket, address, now)
        return nil
    }

    /// Refunds an attempt that succeeded.
    mutating func refundAttempt(_ address: AddressBlock, now: Instant) {
        var bucket = current(address, now)
        bucket.left = min(Double(burst), bucket.left + 1)
        store(bucket, address, now)
    }

    private func current(_ address: AddressBlock, _ now: Instant) -> Bucket {
        guard var bucket = buckets.value(for: address, now: now) else {
            return Bucket(left: Double(burst), at: now)
        }
        bucket.left = min(Double(burst), bucket.left + max(0, (now - bucket.at) / refill))
        bucket.at = now
        return bucket
    }

    private mutating func store(_ bucket: Bucket, _ address: AddressBlock, _ now: Instant) {
        buckets.set(bucket, for: address, until: now + refill * burst)
    }
}

/// The source of an attempt: an IPv4 address, or the /64 of an IPv6 address, which belongs to one site.
struct AddressBlock: Hashable, Sendable {
    private let bytes: [UInt8]

    /// - Parameter address: the address as text. All missing or invalid addresses share one block.
    init(_ address: String?) {
        let parsed = address.flatMap { NetworkAddress($0) }?.bytes ?? []
        bytes = parsed.count == 16 ? Array(parsed[..<8]) : parsed
    }
}
