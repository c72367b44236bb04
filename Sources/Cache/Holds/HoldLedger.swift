/// The owners of the pins in a node's store, as saved in `pins.json`. The store itself has only the patterns.
package struct HoldLedger: Codable, Equatable, Sendable {
    /// The patterns of the owners that release their own holds.
    private var owners: [String: Set<String>] = [:]
    /// The pins that exist only for `owners`. All others stay until an operator removes them.
    package private(set) var created: Set<String> = []
    /// The operator's pins that warming has made, by owner. Release 0.4.0 ignores and drops this field.
    private var warmed: [String: Set<String>]?

    package init() {}

    /// The created pins that no owner needs any more.
    package var unused: Set<String> { owners.values.reduce(created) { $0.subtracting($1) } }

    /// Whether releasing all holds of an owner would change anything.
    package func needsRelease(of owner: HoldOwner) -> Bool { owners["\(owner)"] != nil || !unused.isEmpty }

    /// Returns the holds, given the pins in the store.
    package func holds(stored: [String]) -> [Hold] {
        let operatorPins = Set(stored).subtracting(created)
        let named = (warmed ?? [:]).mapValues(operatorPins.intersection)
        let unnamed = named.values.reduce(operatorPins) { $0.subtracting($1) }
        return unnamed.map { Hold($0, by: .operator) }
            + (Array(owners) + Array(named)).flatMap { owner, pins in
                pins.map { Hold($0, by: HoldOwner(owner)) }
            }
    }

    /// Replaces an owner's patterns.
    /// - Parameter missing: those of them that the store lacks.
    package mutating func set(_ patterns: Set<String>, for owner: HoldOwner, missing: Set<String>) {
        owners["\(owner)"] = patterns.isEmpty ? nil : patterns
        created.formUnion(missing)
    }

    /// Records that the store no longer has the `unused` pins.
    package mutating func forgetUnused() { created.subtract(unused) }

    package mutating func addOperatorPin(_ pattern: String) { created.remove(pattern) }

    /// Ends the operator's holds. A pin becomes `unused` unless another owner needs it.
    package mutating func removeOperatorPins(_ patterns: Set<String>) {
        created.formUnion(patterns)
        warmed = warmed?.mapValues { $0.subtracting(patterns) }.filter { !$0.value.isEmpty }
    }

    /// Records that warming has made these of the operator's pins.
    package mutating func attribute(_ patterns: Set<String>, to owner: HoldOwner) {
        guard !patterns.isEmpty, owner.isUnpinnable else { return }
        warmed = (warmed ?? [:]).merging(["\(owner)": patterns]) { $0.union($1) }
    }
}
