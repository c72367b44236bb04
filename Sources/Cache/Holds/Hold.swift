/// One owner's reason to keep the content that matches a pin.
package struct Hold: Codable, Equatable, Sendable {
    /// A pattern of reference names.
    package let pin: String
    package let owner: HoldOwner
    /// The nodes or sites on which the owner uses the pattern, if it matches hosted content. Sorted.
    package let nodes: [String]
    /// False if the owner is only on other nodes.
    package let local: Bool

    package init(_ pin: String, by owner: HoldOwner, on nodes: [String] = [], local: Bool = true) {
        self.pin = pin
        self.owner = owner
        self.nodes = nodes
        self.local = local
    }

    /// - Parameter label: one of `labels`, as the hosted log stores it.
    package init(_ pin: String, label: String, local: Bool) {
        let parts = label.split(separator: " on ", maxSplits: 1).map(String.init)
        self.init(pin, by: HoldOwner(parts.first ?? ""), on: Array(parts.dropFirst()), local: local)
    }

    /// The owner with each of its nodes, such as `rollout till on hq`.
    package var labels: [String] { nodes.map { "\(owner) on \($0)" } }
}

extension [Hold] {
    /// Returns one hold for each pin and owner, sorted.
    package func merged() -> [Hold] {
        Dictionary(grouping: self) { [$0.pin, "\($0.owner)"] }
            .sorted { $0.key.lexicographicallyPrecedes($1.key) }
            .map { _, same in
                Hold(
                    same[0].pin, by: same[0].owner, on: Set(same.flatMap(\.nodes)).sorted(),
                    local: same.contains(where: \.local))
            }
    }
}
