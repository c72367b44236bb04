/// The thresholds at which eviction starts and stops.
package struct Watermarks: Sendable, Equatable {
    /// The maximum disk usage in bytes, or 0 for no limit other than the disk.
    package var capacity: Int64
    package var high: Double
    package var low: Double
    /// Bytes of the file system that are left free.
    package var reservedFree: Int64
    /// Bytes that are left free if that is at most half of the space that other data leaves.
    package var preferredFree: Int64 = 0
    /// The size up to which the store may use the reserve.
    package var guaranteedSize: Int64 = 0
    /// The part of the reserve that the store never grows into, and restores by evicting.
    package var minimumFree: Int64 = 0

    /// Without a capacity, the distance between the watermarks is a fraction of at least this size. It does not grow with
    /// the disk, because a write waits for the eviction.
    private static let defaultScale: Int64 = 1 << 30

    package init(capacity: Int64, high: Double, low: Double, reservedFree: Int64) {
        self.capacity = capacity
        self.high = high
        self.low = low
        self.reservedFree = reservedFree
    }

    init(_ configuration: StoreConfiguration) {
        self.init(
            capacity: configuration.capacity, high: configuration.highWater, low: configuration.lowWater,
            reservedFree: configuration.reservedFree)
        preferredFree = configuration.preferredFree
        (guaranteedSize, minimumFree) = (configuration.guaranteedSize, configuration.minimumFree)
    }

    /// The size that the disk allows the store, regardless of the capacity. It is negative if other programs use the
    /// reserve and there is no guarantee.
    package func diskLimit(used: Int64, free: Int64) -> Int64 {
        let limit = used + free - max(reservedFree, min(preferredFree, (used + free) / 2))
        guard guaranteedSize > 0 else { return limit }
        return max(0, limit, min(guaranteedSize, used + free - minimumFree))
    }

    /// Returns the bytes to free before `incoming` more are written: 0 below the high watermark, and
    /// otherwise enough to reach the low one.
    ///
    /// - Parameters:
    ///   - used: the store's disk usage in bytes.
    ///   - free: the free bytes on its file system.
    package func excess(used: Int64, free: Int64, incoming: Int64 = 0) -> Int64 {
        var excess: Int64 = 0
        let wanted = used + incoming
        if capacity > 0, Double(wanted) > high * Double(capacity) {
            excess = wanted - Int64(low * Double(capacity))
        }
        let limit = diskLimit(used: used, free: free)
        // A write that cannot fit must not keep the store from restoring `minimumFree`.
        if guaranteedSize > 0, incoming > limit { return self.excess(used: used, free: free) }
        // If even an empty store would not restore the reserve, other programs use the space, and keeping the
        // content is worth more.
        if wanted > limit, incoming <= limit {
            excess = max(excess, wanted - limit + margin(below: limit))
        }
        return excess
    }

    /// The distance between the disk's watermarks, which keeps the next write from triggering eviction again.
    private func margin(below limit: Int64) -> Int64 {
        Int64((high - low) * Double(min(limit, max(capacity, reservedFree, Self.defaultScale))))
    }

    /// Returns the usage at which eviction stops, and the usage that no write may exceed.
    func levels(used: Int64, free: Int64) -> (low: Int64, limit: Int64) {
        let limit = max(0, diskLimit(used: used, free: free))
        let lowOfDisk = limit - margin(below: limit)
        guard capacity > 0 else { return (lowOfDisk, limit) }
        return (min(lowOfDisk, Int64(low * Double(capacity))), min(limit, capacity))
    }

    /// Whether a file system with `total` inodes is almost out of them. Each blob needs one, and so may its
    /// directory.
    package static func lacksFiles(free: Int64, of total: Int64, margin: Int64 = 1) -> Bool {
        free < margin * min(max(total / 64, 8), 1024)
    }

    /// Whether `incoming` more bytes fit within both the capacity and the free space reserve.
    package func fits(used: Int64, free: Int64, incoming: Int64) -> Bool {
        (capacity == 0 || used + incoming <= capacity) && used + incoming <= diskLimit(used: used, free: free)
    }
}
