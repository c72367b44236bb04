package import CopyPlacement
package import StatusReport

/// Decides whether an item that this node has survives an outage and the loss of any one node of the site.
package struct SurvivalRule: Sendable {
    package typealias Reason = NodeStatus.Survival.Reason

    package struct Member: Hashable, Sendable {
        /// Whether the other members trust its statement on its own.
        package var isTrusted: Bool
        package var mayHavePrivate: Bool
        package var isEarlierRelease: Bool
        /// Nil if it accepts no copies.
        package var room: CopyRoom?

        package init(isTrusted: Bool, mayHavePrivate: Bool, isEarlierRelease: Bool, room: CopyRoom?) {
            (self.isTrusted, self.mayHavePrivate) = (isTrusted, mayHavePrivate)
            (self.isEarlierRelease, self.room) = (isEarlierRelease, room)
        }
    }

    package struct Item: Hashable, Sendable {
        package var size: Int64
        package var isPrivate: Bool
        /// Whether a node cannot verify the item, and accepts it only from a trusted member or from two.
        package var needsTrust: Bool
        package var isHosted: Bool

        package init(size: Int64, isPrivate: Bool, needsTrust: Bool, isHosted: Bool) {
            (self.size, self.isPrivate, self.needsTrust, self.isHosted) = (
                size, isPrivate, needsTrust, isHosted
            )
        }
    }

    /// The members of the site, beginning with this node.
    private let members: [Member]
    private let copies: Int

    package init(own: Member, neighbors: [Member], copies: Int) {
        (members, self.copies) = ([own] + neighbors, copies)
    }

    /// Returns why an item does not survive, or nil if it does.
    /// - Parameter neighbors: the positions of the neighbors that have it too.
    package func risk(to item: Item, alsoAt neighbors: [Int]) -> Reason? {
        let holders = [0] + neighbors.map { $0 + 1 }
        // Two holders that agree remain after the loss of a third.
        if holders.count > 2 || holders.count == 2 && !item.needsTrust { return nil }
        // A member that may not read the item is not meant to serve it.
        let readers = members.indices.filter {
            !holders.contains($0) && (!item.isPrivate || members[$0].mayHavePrivate)
        }.map { members[$0] }
        if holders.count == 2 {
            return readers.isEmpty || holders.allSatisfy { members[$0].isTrusted } ? nil : .notTrusted
        }
        if members.count == 1 { return .noLocalMember }
        if item.isHosted { return .hosted }
        if copies == 1 { return .copyingOff }
        if readers.isEmpty { return .private }
        if readers.allSatisfy(\.isEarlierRelease) { return .olderRelease }
        if item.needsTrust, !members[0].isTrusted { return .notTrusted }
        let rooms = readers.compactMap(\.room)
        if rooms.isEmpty { return .copyingOff }
        return rooms.contains { item.size <= $0.free + $0.surplus } ? .copying : .noRoom
    }
}
