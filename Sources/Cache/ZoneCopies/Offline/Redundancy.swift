/// Whether the site has something, and on which single nodes that depends.
struct Redundancy: Equatable {
    /// The nodes without any one of which the site lacks it. Nil if the site lacks it now.
    let essential: Set<Int>?

    static let missing = Redundancy(essential: nil)
    static let safe = Redundancy(essential: [])

    var isPresent: Bool { essential != nil }

    /// Both are needed.
    func and(_ other: Redundancy) -> Redundancy {
        guard let essential, let others = other.essential else { return .missing }
        return Redundancy(essential: essential.union(others))
    }

    /// Either is enough.
    func or(_ other: Redundancy) -> Redundancy {
        guard let essential else { return other }
        return Redundancy(essential: essential.intersection(other.essential ?? essential))
    }
}

extension Redundancy {
    /// Something that any of these nodes can supply.
    init(holders: [Int]) {
        essential = holders.first.map { first in holders.allSatisfy { $0 == first } ? [first] : [] }
    }
}
