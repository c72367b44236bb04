package import ChunkStore

/// Decides where a zone keeps the copies of an item, and which copies it can spare (Sources/Cache/copies.md).
/// It is a pure value without a clock, store or network. An item is identified by its inventory ID.
package struct CopyRule: Hashable, Sendable {
    /// A member that may receive a copy.
    package struct Candidate: Hashable, Sendable {
        package let profile: StoreProfile
        package let room: CopyRoom

        package init(profile: StoreProfile, room: CopyRoom) {
            self.profile = profile
            self.room = room
        }
    }

    /// The number of copies that the zone should have. With 1, nothing is copied.
    package let copies: Int

    package init(copies: Int) { self.copies = max(copies, 1) }

    /// Returns the standing of this node's copy. All holders rank each other alike, so at most one of them
    /// finds that no other outranks it, and the others cannot all regard their copies as surplus.
    /// - Parameter holders: the other live members of the zone that have the item.
    package func standing(of item: UInt64, at own: StoreProfile, holders: [StoreProfile]) -> CopyStanding {
        guard !holders.isEmpty else { return .only }
        let ahead = holders.count { $0.outranks(own, for: item) }
        if ahead >= copies { return .surplus }
        return ahead > 0 ? .secondary : .primary
    }

    /// Returns how many copies the zone lacks of an item that this node and `holders` others have.
    package func missingCopies(besideHolders holders: Int) -> Int { max(copies - 1 - holders, 0) }

    /// Returns the members to which an item is offered, in order, until enough of them have taken it: steady members
    /// first, then those with free space, then those that would lose the least. Those that would lose content in
    /// use come last.
    /// - Parameters:
    ///   - group: the same for the items that belong together.
    ///   - candidates: the local members that accept copies, may read the item and lack it.
    package func targets(
        for group: UInt64, size: Int64, value: CopyValue, by rule: ValueRule, isNew: Bool,
        among candidates: [Candidate]
    ) -> [StoreProfile] {
        guard copies > 1 else { return [] }
        // Similar losses count as equal, so that the parts of an image choose the same member.
        func loss(_ candidate: Candidate) -> (Int, Int, Int) {
            let steadiness = candidate.profile.isSteady ? 0 : 1
            guard size > candidate.room.free else { return (steadiness, -1, 0) }
            guard let floor = candidate.room.floor(by: rule) else { return (steadiness, 0, 0) }
            return (steadiness + (floor.tier == .inUse ? 2 : 0), 0, Int(floor.level.rounded(.down)))
        }
        // A full store has a little free space after each eviction. Old content would soon be its victim.
        func wouldEvictNext(_ candidate: Candidate) -> Bool {
            guard value.tier == .earlier, let floor = candidate.room.floor(by: rule) else { return false }
            return !value.displaces(floor) && candidate.room.free - size < candidate.profile.capacity / 10
        }
        return candidates.filter {
            size <= $0.profile.capacity && $0.room.mayTake(size, of: value, by: rule, isNew: isNew)
                && !wouldEvictNext($0)
        }.sorted { left, right in
            loss(left) == loss(right)
                ? left.profile.outranks(right.profile, for: group) : loss(left) < loss(right)
        }.map(\.profile)
    }
}
