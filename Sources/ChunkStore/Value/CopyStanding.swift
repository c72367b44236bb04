/// The place of one node's copy among the zone's copies of an item.
package enum CopyStanding: UInt8, CaseIterable, Comparable, Sendable {
    /// Enough members that outrank this node have the item.
    case surplus
    /// A member that outranks this node has the item, but the zone would be short of a copy without this one.
    case secondary
    /// Other members have the item, but this node outranks them all.
    case primary
    /// No other member of the zone is known to have the item.
    case only

    package static func < (left: CopyStanding, right: CopyStanding) -> Bool { left.rawValue < right.rawValue }
}
