import Glibc

/// What the placement of copies knows about a member of the zone.
package struct StoreProfile: Hashable, Sendable {
    /// The member's node tag.
    package let tag: UInt64
    /// The size of its store in bytes.
    package var capacity: Int64
    /// Whether the member usually stays up, unlike a laptop or a CI runner.
    package var isSteady: Bool

    package init(tag: UInt64, capacity: Int64, isSteady: Bool) {
        self.tag = tag
        self.capacity = capacity
        self.isSteady = isSteady
    }

    /// Returns whether this member comes before `other` as a place for the item. Steady members come first.
    /// Among equals, a member is first for a share of the items that is proportional to its capacity.
    package func outranks(_ other: StoreProfile, for item: UInt64) -> Bool {
        guard isSteady == other.isSteady else { return isSteady }
        return (score(for: item), tag) > (other.score(for: item), other.tag)
    }

    /// The score of weighted rendezvous hashing (Schindelhauer and Schomaker, 2005).
    private func score(for item: UInt64) -> Double {
        let hash = Self.mix(item ^ Self.mix(tag))
        let uniform = (Double(hash >> 12) + 0.5) / Double(1 << 52)
        return Double(max(capacity, 1)) / -log(uniform)
    }

    /// The output function of SplitMix64.
    private static func mix(_ value: UInt64) -> UInt64 {
        let first = value &+ 0x9e37_79b9_7f4a_7c15
        let second = (first ^ (first >> 30)) &* 0xbf58_476d_1ce4_e5b9
        let third = (second ^ (second >> 27)) &* 0x94d0_49bb_1331_11eb
        return third ^ (third >> 31)
    }
}
