import FleetProblems
import Problems
import Support

/// Tells the operator which acknowledged changes a merge has overridden.
extension InventoryMerge {
    /// A new node gets none, because the others have reported the conflicts that it receives.
    package var alarms: [Problem] {
        guard !before.inventory.isEmpty else { return [] }
        return lostValues + excessValues + duplicateSites + lateJoins + replacedAuthorities
    }

    private var lostValues: [Problem] {
        // A node reports its own fields again.
        let fields = change.fields.orEmpty.values.filter { !$0.removed }.map(\.value)
            .filter { !$0.name.hasPrefix(Inventory.Member.prefix) }
        let lost = losses(among: fields) { field in
            let writes = index.writes[field.owner]?[field.name] ?? [:]
            let kept = writes.winner?.value.text
            let others = Set(writes.values.map(\.value.text)).subtracting([kept]).map(Self.quoted).sorted()
            guard !others.isEmpty else { return nil }
            return "\(field.name) is \(Self.quoted(kept)), and \(others.joined(separator: " or ")) is lost"
        }
        return lost.map { Problem(.siteValuesConflict, subject: $0.owner, ["reason": $0.text]) }
    }

    private var excessValues: [Problem] {
        let lost = losses(among: excess) {
            "\($0.name) exceeds the site's limit, and \(Self.quoted($0.text)) is lost"
        }
        return lost.map { Problem(.siteValuesOverLimit, subject: $0.owner, ["reason": $0.text]) }
    }

    /// Combines the losses of each owner, because a node keeps only its last alarms.
    private func losses(among fields: [Inventory.Field], _ loss: (Inventory.Field) -> String?) -> [(
        owner: String, text: String
    )] {
        Dictionary(grouping: fields, by: \.owner).compactMap {
            owner, fields -> (owner: String, text: String)? in
            let site = index.inventory.sites[owner]
            let text = Set(fields.compactMap(loss)).sorted().joined(separator: "; ")
            guard !text.isEmpty, site?.removed != true else { return nil }
            return (site.map { "the site \($0.value.name)" } ?? "the settings for \(owner)", text)
        }.sorted { $0 < $1 }
    }

    private static func quoted(_ text: String?) -> String { text.map { "\(QuotedText($0))" } ?? "unset" }

    private var duplicateSites: [Problem] {
        changedNames.sorted().flatMap { name in
            index.rankedSites(named: name).dropFirst().compactMap { id, _ -> Problem? in
                guard !index.isSuspended(.site, id) else { return nil }
                let members = index.allMembers(.site(id))
                    .filter { !$1.removed && index.member(key: $1.value.node.key) == nil }
                let isNew = before.inventory.sites[id] == nil || before.site(id: id) != nil
                guard isNew || members.keys.contains(where: { before.inventory.members[$0] == nil }) else {
                    return nil
                }
                let nodes = members.values.map(\.value.node.name).sorted().joined(separator: ", ")
                if nodes.isEmpty { return Problem(.siteAddedTwice, subject: name) }
                return Problem(.siteNodesLockedOut, subject: name, ["nodes": nodes])
            }
        }
    }

    /// The operator who has revoked a token was not told about the nodes that the other side has enrolled with it.
    private var lateJoins: [Problem] {
        change.members.compactMap { id, entry -> Problem? in
            let member = entry.value
            guard before.inventory.members[id] == nil, index.member(key: member.node.key)?.key == id,
                let token = member.token, before.inventory.tokens[token]?.removed == true,
                let site = index.site(id: member.site)?.name
            else { return nil }
            return Problem(
                .joinedWithRevokedToken, subject: site, ["name": member.node.name, "key": member.node.key])
        }.mostSevereFirst
    }

    private var replacedAuthorities: [Problem] {
        change.authorities.orEmpty.compactMap { id, entry -> Problem? in
            guard let former = before.inventory.authorities?[id]?.value, former.secret != entry.value.secret,
                !entry.removed, entry.value.kind == .headOffice, !before.members(.site(id)).isEmpty,
                let site = index.site(id: id)?.name
            else { return nil }
            return Problem(.siteAuthorityLost, subject: site)
        }.mostSevereFirst
    }
}
