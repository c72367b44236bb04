import Support

/// Tells the operator which acknowledged changes a merge has overridden.
extension InventoryMerge {
    /// A new node gets none, because the others have reported the conflicts that it receives.
    package var alarms: [String] {
        guard !before.inventory.isEmpty else { return [] }
        return lostValues + excessValues + duplicateSites + lateJoins + replacedAuthorities
    }

    private var lostValues: [String] {
        // A node reports its own fields again.
        let fields = change.fields.orEmpty.values.filter { !$0.removed }.map(\.value)
            .filter { !$0.name.hasPrefix(Inventory.Member.prefix) }
        return alarms(about: fields, remedy: "if a lost value is the right one, set it again") { field in
            let writes = index.writes[field.owner]?[field.name] ?? [:]
            let kept = writes.winner?.value.text
            let lost = Set(writes.values.map(\.value.text)).subtracting([kept]).map(Self.quoted).sorted()
            guard !lost.isEmpty else { return nil }
            return "\(field.name) is \(Self.quoted(kept)), and \(lost.joined(separator: " or ")) is lost"
        }
    }

    private var excessValues: [String] {
        alarms(about: excess, remedy: "remove others with edgenode site set, then add these again") {
            "\($0.name) exceeds the site's limit, and \(Self.quoted($0.text)) is lost"
        }
    }

    /// Returns one alarm for each owner, because a node keeps only its last alarms.
    private func alarms(about fields: [Inventory.Field], remedy: String, _ loss: (Inventory.Field) -> String?)
        -> [String]
    {
        Dictionary(grouping: fields, by: \.owner).compactMap { owner, fields -> String? in
            let site = index.inventory.sites[owner]
            let losses = Set(fields.compactMap(loss)).sorted().joined(separator: "; ")
            guard !losses.isEmpty, site?.removed != true else { return nil }
            let subject = site.map { "the site \($0.value.name)" } ?? "the settings for \(owner)"
            return "disconnected head office nodes have both changed \(subject): \(losses); \(remedy)"
        }.sorted()
    }

    private static func quoted(_ text: String?) -> String { text.map { "\(QuotedText($0))" } ?? "unset" }

    private var duplicateSites: [String] {
        changedNames.sorted().flatMap { name in
            index.rankedSites(named: name).dropFirst().compactMap { id, _ -> String? in
                guard !index.isSuspended(.site, id) else { return nil }
                let members = index.allMembers(.site(id))
                    .filter { !$1.removed && index.member(key: $1.value.node.key) == nil }
                let isNew = before.inventory.sites[id] == nil || before.site(id: id) != nil
                guard isNew || members.keys.contains(where: { before.inventory.members[$0] == nil }) else {
                    return nil
                }
                let nodes = members.values.map(\.value.node.name).sorted().joined(separator: ", ")
                let start =
                    "the site \(name) was added twice, by head office nodes that were disconnected or restored"
                guard nodes.isEmpty else {
                    return
                        "\(start), and these nodes are locked out: \(nodes); join them again with a token from "
                        + "edgenode site token \(name) or edgenode site add, and run their clients' command again"
                }
                return
                    "\(start), and the tokens and settings of the one without nodes are lost; check edgenode site "
                    + "show \(name), and get a token with edgenode site token \(name)"
            }
        }
    }

    /// The operator who has revoked a token was not told about the nodes that the other side has enrolled with it.
    private var lateJoins: [String] {
        change.members.compactMap { id, entry -> String? in
            let member = entry.value
            guard before.inventory.members[id] == nil, index.member(key: member.node.key)?.key == id,
                let token = member.token, before.inventory.tokens[token]?.removed == true,
                let site = index.site(id: member.site)?.name
            else { return nil }
            return
                "\(member.node.name) has joined the site \(site) with a revoked token, at a head office node that "
                + "was disconnected; to end its access, run edgenode site remove \(site) --node \(member.node.key)"
        }.sorted()
    }

    private var replacedAuthorities: [String] {
        change.authorities.orEmpty.compactMap { id, entry -> String? in
            guard let former = before.inventory.authorities?[id]?.value, former.secret != entry.value.secret,
                !entry.removed, entry.value.kind == .headOffice, !before.members(.site(id)).isEmpty,
                let site = index.site(id: id)?.name
            else { return nil }
            return
                "disconnected head office nodes have both created a CA for the site \(site), and this node's is "
                + "lost; run the command from edgenode site show \(site) on the site's clients again"
        }.sorted()
    }
}
