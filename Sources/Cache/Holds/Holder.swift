/// The holds of one owner, as messages describe them.
package struct Holder: Sendable {
    package let owner: HoldOwner
    /// Sorted.
    package let pins: [String]
    private let nodes: [String]
    private let isLocal: Bool

    /// Groups holds by their owners, sorted by name. Sites come last, since ending a rollout releases theirs too.
    package static func all(of holds: [Hold]) -> [Holder] {
        Dictionary(grouping: holds, by: \.owner).map { owner, holds in
            Holder(
                owner: owner, pins: Set(holds.map(\.pin)).sorted(),
                nodes: Set(holds.flatMap(\.nodes)).sorted(),
                isLocal: holds.contains(where: \.local))
        }.sorted { ($0.owner == .site ? 1 : 0, $0.name) < ($1.owner == .site ? 1 : 0, $1.name) }
    }

    /// Completes "NAME is" with each owner and the way to release its holds.
    package static func explain(_ holds: [Hold], separator: String = "\n") -> String {
        all(of: holds).map { holder in
            (holder.owner == .operator ? "pinned" : "held by \(holder.name)")
                + "; to release it, \(holder.remedy)"
        }.joined(separator: separator + "It is also ")
    }

    /// The owner with its nodes, such as `rollout till on hq`.
    package var name: String {
        guard !nodes.isEmpty else { return "\(owner)" }
        return "\(owner) on \(nodes.prefix(3).joined(separator: ", "))"
            + (nodes.count > 3 ? " and \(nodes.count - 3) more" : "")
    }

    /// How to release the holds, in the imperative.
    package var remedy: String { remedy(for: pins.map { "'\($0)'" }.joined(separator: " ")) }

    /// - Parameter arguments: those of `edgenode unpin`, if that is the remedy.
    package func remedy(for arguments: String) -> String {
        let unpin = "run `edgenode unpin \(arguments)`"
        let node = nodes.count == 1 ? nodes[0] : "NAME"
        let ifGone =
            isLocal ? "" : "; if that node is gone for good, run `edgenode retention --forget \(node) --yes`"
        return switch owner {
        case .operator, .warmCommand: unpin
        case .warmList: "remove it from the list, and \(unpin)"
        case .keep: "remove it from [keep] or stop running it, and wait for keep.after_last_use" + ifGone
        case .rollout(let name):
            "end the rollout with `edgenode rollout remove \(name)` at the head office, or at the site if the rollout no longer targets it"
                + ifGone
        case .publishedRollout(let name): "end the rollout with `edgenode rollout remove \(name)`" + ifGone
        case .vulnerabilityDatabase: "set vulndb.enabled = false, and run `edgenode reload`"
        case .site:
            "wait until the site reports that it no longer uses it; if the site is gone, run `edgenode fleet forget \(node)`"
        case .unknown: "use the later release of edgenode that made the hold"
        }
    }
}
