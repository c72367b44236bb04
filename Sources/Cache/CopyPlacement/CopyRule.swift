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

    /// Returns the highest standing that a store may evict to receive a copy.
    ///
    /// The first copy of new content may displace a duplicate of older content. A copy that replaces a lost
    /// one may not, because the displaced duplicate would be replaced in turn, and copying would never end.
    package static func displaceable(byNewContent isNew: Bool) -> CopyStanding { isNew ? .primary : .surplus }

    /// Returns the members to which an item is offered, in order, until enough of them have taken it. Those
    /// that have room without losing a needed copy come first.
    /// - Parameters:
    ///   - isNew: whether the item has just entered the zone.
    ///   - candidates: the local members that accept copies, may read the item and lack it.
    package func targets(
        for item: UInt64, size: Int64, isNew: Bool, among candidates: [Candidate]
    ) -> [StoreProfile] {
        guard copies > 1 else { return [] }
        let limit = Self.displaceable(byNewContent: isNew)
        let ranked = candidates.filter { $0.room.fits(size, displacing: limit) }
            .sorted { $0.profile.outranks($1.profile, for: item) }
        let roomy = ranked.filter { $0.room.fits(size, displacing: .surplus) }
        let crowded = ranked.filter { !$0.room.fits(size, displacing: .surplus) }
        return (roomy + crowded).map(\.profile)
    }
}
