/// The duplicates that one node is about to evict. The marks keep nodes that evict at the same moment from
/// dropping all copies of an item (Sources/Cache/copies.md).
///
/// A node marks an item, asks a holder for its promise to keep it, and drops the item if `commit` then succeeds.
package struct EvictionMarks: Hashable, Sendable {
    private enum Mark { case asking, committed }

    private var marks: [UInt64: Mark] = [:]

    package init() {}

    package mutating func mark(_ item: UInt64) { marks[item] = .asking }

    /// Returns whether this node promises to keep an item that another node wants to drop. If both have marked
    /// it, the one that outranks the other withdraws its mark.
    package mutating func promise(_ item: UInt64, outranksAsker: Bool) -> Bool {
        switch marks[item] {
        case nil: return true
        case .committed: return false
        case .asking:
            if outranksAsker { marks[item] = nil }
            return outranksAsker
        }
    }

    /// Returns whether an item that a holder has promised to keep may be dropped. It may not if this node has
    /// withdrawn its mark in the meantime.
    package mutating func commit(_ item: UInt64) -> Bool {
        guard marks[item] != nil else { return false }
        marks[item] = .committed
        return true
    }

    /// Removes the mark once the item has been dropped or kept.
    package mutating func clear(_ item: UInt64) { marks[item] = nil }
}
