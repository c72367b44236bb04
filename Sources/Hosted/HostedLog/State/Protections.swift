/// The protections that are in effect.
package struct Protections: Sendable {
    /// Many sites use the same few names, so a deletion matches each distinct text once.
    private var byText: [HostedProtection.Kind: [HostedGroup: [String: Set<HostedProtection>]]] = [:]
    private var byNode: [String: Set<HostedProtection>] = [:]
    /// The IDs of the name sets that have parts in effect.
    private(set) var setIDs: Set<String> = []
    /// Increases with every change to an operator's pin.
    package private(set) var pinChanges = 0

    package func texts(_ kind: HostedProtection.Kind, in scope: HostedGroup) -> [String] {
        byText[kind]?[scope].map { Array($0.keys) } ?? []
    }

    package func all(_ kind: HostedProtection.Kind, in scope: HostedGroup) -> [HostedProtection] {
        byText[kind]?[scope]?.values.flatMap { $0 } ?? []
    }

    package func all(_ kind: HostedProtection.Kind) -> [HostedProtection] {
        (byText[kind] ?? [:]).keys.flatMap { all(kind, in: $0) }
    }

    /// The patterns of all pins and uses.
    package var patterns: Set<String> {
        let all = [byText[.pin], byText[.use]].flatMap { ($0 ?? [:]).values.flatMap(\.keys) }
        return Set(all.filter { !$0.utf8.starts(with: NameSet.membershipPrefix.utf8) })
    }

    /// Returns the pins and uses with exactly this pattern.
    package func pins(_ pattern: String) -> [HostedProtection] {
        [byText[.pin], byText[.use]].flatMap { ($0 ?? [:]).values.flatMap { $0[pattern] ?? [] } }
    }

    package func of(node: String) -> Set<HostedProtection> { byNode[node] ?? [] }

    func uses(_ text: String, in scope: HostedGroup) -> Set<HostedProtection> {
        byText[.use]?[scope]?[text] ?? []
    }

    /// Returns the memberships of the sites that use a part's `NameSet`.
    package func members(of part: HostedProtection) -> Set<HostedProtection> {
        uses(NameSet.membershipPrefix + part.node, in: part.scope)
    }

    mutating func set(_ protection: HostedProtection, isInEffect: Bool) {
        let (kind, scope, node) = (protection.kind, protection.scope, protection.node)
        if kind == .pin { pinChanges += 1 }
        if isInEffect {
            for text in protection.texts {
                byText[kind, default: [:]][scope, default: [:]][text, default: []].insert(protection)
            }
            byNode[node, default: []].insert(protection)
            if protection.isSetPart { setIDs.insert(node) }
        } else {
            for text in protection.texts {
                byText[kind]?[scope]?[text]?.remove(protection)
                if byText[kind]?[scope]?[text]?.isEmpty == true { byText[kind]?[scope]?[text] = nil }
            }
            byNode[node]?.remove(protection)
            if byNode[node]?.isEmpty == true {
                byNode[node] = nil
                setIDs.remove(node)
            }
        }
    }
}
