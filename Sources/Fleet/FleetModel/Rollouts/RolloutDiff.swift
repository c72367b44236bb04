/// The differences between two revisions of a rollout.
package struct RolloutDiff: Codable, Sendable, Equatable {
    package struct Change: Codable, Sendable, Equatable {
        package enum Kind: String, Codable, Sendable { case image, module, option }
        package enum Action: String, Codable, Sendable, CaseIterable { case added, changed, dropped }

        package var kind: Kind
        package var action: Action
        /// An image with its tag, a module's path, or an option of `rollout create`.
        package var name: String
        /// The digest, versions or value on each side.
        package var old: String?
        package var new: String?
    }

    /// The earlier revision; nil if there is none.
    package var base: Int?
    package var changes: [Change]

    package init(from old: RolloutHistory.Revision?, to new: RolloutHistory.Revision) {
        base = old?.revision
        changes = [Change.Kind.image, .module, .option].flatMap { kind -> [Change] in
            let (before, after) = (old?.values(of: kind) ?? [:], new.values(of: kind))
            return Set(before.keys).union(after.keys).sorted().filter { before[$0] != after[$0] }.map {
                name in
                let action: Change.Action =
                    before[name] == nil ? .added : after[name] == nil ? .dropped : .changed
                return Change(kind: kind, action: action, name: name, old: before[name], new: after[name])
            }
        }
        // A rollback keeps the former canaries as targets.
        if old?.delivery.targets == new.delivery.targets { changes.removeAll { $0.name == "--to" } }
    }

    /// Counts the images and modules and names the options, as in `1 changed, 2 dropped, --window`.
    package var summary: String {
        let counts = Change.Action.allCases.compactMap { action -> String? in
            let count = changes.count { $0.action == action && $0.kind != .option }
            return count == 0 ? nil : "\(count) \(action.rawValue)"
        }
        let parts = counts + changes.filter { $0.kind == .option && base != nil }.map(\.name)
        return parts.isEmpty ? "none" : parts.joined(separator: ", ")
    }
}

extension RolloutHistory.Revision {
    /// The digest and named platforms of each image, the versions of each module, or the value of each option.
    package func values(of kind: RolloutDiff.Change.Kind) -> [String: String] {
        var pairs: [(String, String)]
        switch kind {
        case .image:
            pairs = images.map { image in
                let name = image.repository + (image.tag.map { ":\($0)" } ?? "")
                return (name, ([image.digest] + (image.platforms ?? [])).joined(separator: " "))
            }
        case .module:
            pairs = modules.map {
                (String($0.prefix { $0 != "@" }), String($0.drop { $0 != "@" }.dropFirst()))
            }
        case .option:
            // The command appends the canaries to the targets.
            let implied = Array(delivery.targets.suffix(delivery.canaries.count)) == delivery.canaries
            let targets = delivery.targets.dropLast(implied ? delivery.canaries.count : 0)
            pairs = SiteSelector.withoutCovered(targets).map { ("--to", $0.rawValue) }
            if let seconds = canarySeconds {
                let (unit, size) =
                    [("h", 3600), ("m", 60)].first { seconds.isMultiple(of: $0.1) } ?? ("s", 1)
                pairs.append(("--canary-time", "\(seconds / size)\(unit)"))
            }
            pairs += delivery.canaries.map { ("--canary", $0.rawValue) }
            if let window = delivery.window { pairs.append(("--window", window)) }
            if let replicas = delivery.replicas { pairs.append(("--replicas", "\(replicas)")) }
            if let settings { pairs.append(("--settings", settings)) }
        }
        return Dictionary(pairs) { "\($0) \($1)" }
    }
}
