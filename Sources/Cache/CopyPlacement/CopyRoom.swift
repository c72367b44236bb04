/// The bytes that a store can give to copies.
package struct CopyRoom: Hashable, Sendable {
    /// The bytes that are free below the low watermark. It is negative while the store is above it.
    package var free: Int64
    /// The evictable bytes whose standing is `surplus`.
    package var surplus: Int64
    /// The evictable bytes whose standing is `secondary` or `primary`.
    package var duplicate: Int64

    package init(free: Int64, surplus: Int64, duplicate: Int64) {
        self.free = free
        self.surplus = surplus
        self.duplicate = duplicate
    }

    /// Returns whether a copy fits if the store evicts content up to the given standing.
    package func fits(_ size: Int64, displacing standing: CopyStanding) -> Bool {
        size <= free + surplus + (standing > .surplus ? duplicate : 0)
    }
}
