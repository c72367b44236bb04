/// One owner's reason to keep the content that matches a pin.
package struct Hold: Codable, Equatable, Sendable {
    /// A pattern of reference names.
    package let pin: String
    package let owner: HoldOwner
    /// The nodes or sites on which the owner uses hosted content, sorted. Empty for a hold in this node's store.
    package let nodes: [String]

    package init(_ pin: String, by owner: HoldOwner, on nodes: [String] = []) {
        self.pin = pin
        self.owner = owner
        self.nodes = nodes
    }

    /// The owner with its nodes, such as `rollout till on hq`.
    package var holder: String { nodes.isEmpty ? "\(owner)" : "\(owner) on \(abbreviated(nodes))" }
}

extension [Hold] {
    /// Returns one hold for each pin and owner, sorted.
    package func merged() -> [Hold] {
        Dictionary(grouping: self) { [$0.pin, "\($0.owner)"] }
            .sorted { $0.key.lexicographicallyPrecedes($1.key) }
            .map { _, same in Hold(same[0].pin, by: same[0].owner, on: Set(same.flatMap(\.nodes)).sorted()) }
    }

    /// One sentence for each owner, which names it and says how to release its holds.
    package var explanations: [String] {
        Dictionary(grouping: self, by: \.owner).map { owner, holds in
            let nodes = Set(holds.flatMap(\.nodes)).sorted()
            let remedy = owner.remedy(pins: Set(holds.map(\.pin)).sorted(), nodes: nodes)
            return owner == .operator
                ? "pinned; to release it, \(remedy)"
                : "held by \(Hold("", by: owner, on: nodes).holder); to release it, \(remedy)"
        }.sorted()
    }
}

extension HoldOwner {
    fileprivate func remedy(pins: [String], nodes: [String]) -> String {
        let unpin = "run `edgenode unpin \(pins.map { "'\($0)'" }.joined(separator: " "))`"
        let node = nodes.count == 1 ? nodes[0] : "NAME"
        let ifGone =
            nodes.isEmpty ? "" : " (if the node is gone for good, `edgenode retention --forget \(node)`)"
        return switch self {
        case .operator, .warmCommand: unpin
        case .warmList: "\(unpin), and remove it from the list, whose next run would pin it again"
        case .keep: "remove it from [keep] or stop running it, and wait for keep.after_last_use\(ifGone)"
        case .rollout(let name): "run `edgenode rollout remove \(name)` at the head office\(ifGone)"
        case .publishedRollout(let name): "run `edgenode rollout remove \(name)`\(ifGone)"
        case .vulnerabilityDatabase: "set vulndb.enabled = false and run `edgenode reload`"
        case .site:
            "stop using it there and wait for the next report, or run `edgenode fleet forget \(node)` if the site is gone"
        case .unknown: "use the later release of edgenode that made the hold"
        }
    }
}

private func abbreviated(_ names: [String]) -> String {
    names.prefix(3).joined(separator: ", ") + (names.count > 3 ? " and \(names.count - 3) more" : "")
}
