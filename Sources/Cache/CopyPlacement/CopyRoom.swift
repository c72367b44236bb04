package import ChunkStore

/// What a store can give to copies.
package struct CopyRoom: Hashable, Sendable {
    /// The least valuable copy of a store. The time of its use is relative to that of the declaration.
    package struct Victim: Hashable, Sendable {
        package var use: ContentUse
        package var standing: CopyStanding

        package init(use: ContentUse, standing: CopyStanding) {
            self.use = use
            self.standing = standing
        }
    }

    /// The bytes that are free below the low watermark. It is negative while the store is above it.
    package var free: Int64
    /// The evictable bytes whose standing is `surplus`.
    package var surplus: Int64
    /// The evictable bytes whose standing is `secondary` or `primary`.
    package var duplicate: Int64
    /// Whether the store gives up less valuable content for a copy. Release 0.6.0 does not, nor does a store that
    /// refuses writes.
    package var ranksByValue = false
    /// Nil if the store has nothing to evict, or is far from full.
    package var victim: Victim?
    /// The bytes in use for which this store has found no room at its neighbors.
    package var lacking: Int64 = 0

    package init(free: Int64, surplus: Int64, duplicate: Int64, victim: Victim? = nil) {
        self.free = free
        self.surplus = surplus
        self.duplicate = duplicate
        self.victim = victim
    }

    /// Returns the value of the next copy that the store would give up.
    package func floor(by rule: ValueRule) -> CopyValue? {
        victim.map { rule.value(of: $0.use, as: $0.standing, at: 0) }
    }

    /// Returns whether the store may have room for an item without giving up content in use.
    package func sparesContentInUse(taking size: Int64, by rule: ValueRule) -> Bool {
        size <= free || floor(by: rule)?.tier == .earlier
    }

    /// Returns whether it is worth offering a copy. The store itself decides.
    /// - Parameter isNew: whether the item has just entered the zone, or is about to leave it.
    package func mayTake(_ size: Int64, of value: CopyValue, by rule: ValueRule, isNew: Bool) -> Bool {
        if size <= free { return true }
        guard let floor = floor(by: rule) else {
            return ranksByValue && free > 0 || size <= free + surplus + (isNew ? duplicate : 0)
        }
        return value.displaces(floor)
    }
}
