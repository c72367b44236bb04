import NodeTrust

/// An inventory with lookup tables. It resolves conflicting records in the same way on every node.
package struct InventoryIndex: Sendable {
    package typealias Sites = [String: Inventory.Entry<Inventory.Site>]
    package typealias Members = [String: Inventory.Entry<Inventory.Member>]

    package enum MemberField: Hashable, Sendable {
        case site(String)
        case key(String)
        case token(String)
        case credential(String)
    }

    package private(set) var inventory = Inventory()
    package private(set) var directory = SiteDirectory()
    private var sitesByName: [String: Sites] = [:]
    private var membersByField: [MemberField: Members] = [:]
    /// The writes that have not been replaced, by owner and field name.
    private(set) var writes: [String: [String: Inventory.Table<Inventory.Field>]] = [:]
    private(set) var removals = RemovalIndex()
    /// The returned changes on which no operator has decided, by ID.
    private(set) var undecided: [String: ReturnedChange] = [:]
    /// The IDs of the records that undecided removals name.
    private(set) var suspended: [Removal.Kind: Set<String>] = [:]
    /// How often the records with an ID, or the fields with that owner, have changed in this index.
    private(set) var changeCounts: [String: Int] = [:]

    package init(_ inventory: Inventory = Inventory()) { merge(inventory) }

    /// Takes time in proportion to the size of `other`.
    package mutating func merge(_ other: Inventory) {
        let change = other.newer(than: inventory)
        let formerNames = change.sites.keys.compactMap { inventory.sites[$0]?.value.name }
        let formerMembers = change.members.keys.compactMap { inventory.members[$0]?.value }
        for (id, site) in change.sites {
            if let old = inventory.sites[id] { sitesByName[old.value.name]?[id] = nil }
            sitesByName[site.value.name, default: [:]][id] = site
        }
        for (id, member) in change.members {
            for field in inventory.members[id].map({ Self.fields(of: $0.value) }) ?? [] {
                membersByField[field]?[id] = nil
                if membersByField[field]?.isEmpty == true { membersByField[field] = nil }
            }
            for field in Self.fields(of: member.value) { membersByField[field, default: [:]][id] = member }
        }
        for (id, write) in change.fields.orEmpty {
            writes[write.value.owner, default: [:]][write.value.name, default: [:]][id] =
                write.removed ? nil : write
        }
        for site in Set(change.fields.orEmpty.values.map(\.value).filter(Self.revokesClient).map(\.owner)) {
            directory.removedClientNodes[site] = Set(removedClientNodes(ofSite: site).keys)
        }
        for owner in change.owners { changeCounts[owner, default: 0] += 1 }
        removals.record(change, replacing: inventory)
        inventory.merge(change)
        var changedSites =
            Array(change.sites.keys) + Array(change.scopes.orEmpty.keys) + formerMembers.map(\.site)
        for removal in mergeReturned(change.returned.orEmpty) {
            changedSites.append(inventory.members[removal.id]?.value.site ?? removal.id)
        }
        updateDirectory(
            names: Set(formerNames + changedSites.compactMap { inventory.sites[$0]?.value.name }),
            keys: Set((formerMembers + change.members.values.map(\.value)).map(\.node.key)))
    }

    /// Returns the removals that have begun or ceased to suspend a record.
    private mutating func mergeReturned(_ entries: Inventory.Table<ReturnedChange>) -> [Removal] {
        guard !entries.isEmpty else { return [] }
        var changed: [Removal] = []
        for (id, entry) in entries {
            if let removal = entry.value.removal ?? undecided[id]?.removal { changed.append(removal) }
            undecided[id] = entry.removed ? nil : entry.value
        }
        suspended = Dictionary(grouping: undecided.values.compactMap(\.removal), by: \.kind).mapValues {
            Set($0.map(\.id))
        }
        directory.returnedSerials = Dictionary(
            undecided.values.compactMap(\.list).map { ($0.name, $0.serial) }, uniquingKeysWith: max)
        return changed
    }

    /// Recomputes the directory's entries that depend on these site names and node keys.
    private mutating func updateDirectory(names: Set<String>, keys: Set<String>) {
        // A site's state decides which enrollment of a key is in effect, and that changes the key's other sites.
        let members = names.flatMap { allSites(named: $0).keys }.flatMap { allMembers(.site($0)).values }
        var names = names
        for key in keys.union(members.map(\.value.node.key)) {
            let enrollments = allMembers(.key(key)).values
            names.formUnion(enrollments.compactMap { inventory.sites[$0.value.site]?.value.name })
            if enrollments.isEmpty {
                directory.remove(node: key)
            } else {
                let name = member(key: key).flatMap { site(id: $0.value.value.site)?.name }
                directory.set(site: name, isSuspended: isSuspended(node: key), forNode: key)
            }
        }
        for name in names {
            let id = site(named: name)?.key
            let (record, scope) = (id.flatMap(record), id.flatMap { inventory[scopeOf: $0]?.value })
            directory.set(record, scope: scope, forSite: name)
            removals.set(site: name, isEnrolled: record?.nodes.isEmpty == false)
        }
        directory.hasRecords = !inventory.isEmpty
    }

    private static func fields(of member: Inventory.Member) -> [MemberField] {
        let optional = [member.token.map(MemberField.token), member.credential.map(MemberField.credential)]
        return [.site(member.site), .key(member.node.key)] + optional.compactMap { $0 }
    }

    /// Includes removed sites.
    package func allSites(named name: String) -> Sites { sitesByName[name] ?? [:] }

    /// Includes revoked enrollments.
    package func allMembers(_ field: MemberField) -> Members { membersByField[field] ?? [:] }

    package func site(named name: String) -> Sites.Element? { rankedSites(named: name).first }

    /// If a name was added twice, an operator's site takes precedence over an imaged one, and then the older one.
    /// `InventoryMerge` sees to it that a site with members comes before one without. A suspended site is last.
    func rankedSites(named name: String) -> [Sites.Element] {
        func rank(_ site: Sites.Element) -> (Int, Int64, String) {
            let group = isSuspended(.site, site.key) ? 2 : site.value.value.origin == .imaged ? 1 : 0
            return (group, site.value.value.created, site.key)
        }
        return allSites(named: name).filter { !$1.removed }.sorted { rank($0) < rank($1) }
    }

    /// Returns nil if the site was removed or lost a conflict over its name.
    package func site(id: String) -> Inventory.Site? {
        inventory.sites[id].flatMap { site(named: $0.value.name)?.key == id ? $0.value : nil }
    }

    /// Returns the enrollment that is in effect for a key. Of concurrent ones, that is the latest.
    package func member(key: String) -> Members.Element? {
        allMembers(.key(key)).filter { !$1.removed && site(id: $1.value.site) != nil }
            .max { ($0.value.value.node.enrolled, $0.key) < ($1.value.value.node.enrolled, $1.key) }
    }

    /// Returns the enrollments that are in effect, sorted by key.
    package func members(_ field: MemberField) -> [Inventory.Member] {
        allMembers(field).filter { member(key: $1.value.node.key)?.key == $0 }.map(\.value.value)
            .sorted { $0.node.key < $1.node.key }
    }

    package func record(id: String) -> SiteRecord? {
        guard let site = site(id: id) else { return nil }
        var record = SiteRecord(id: id, name: site.name)
        record.labels = site.settings.labels
        record.timeZone = site.settings.timeZone
        record.certificateNames = site.settings.certificateNames
        record.nodes = members(.site(id)).map(\.node)
        return record
    }

    /// Returns why a token cannot enroll another node, as a phrase that follows "the token", or nil if it can.
    package func defect(ofToken hash: String, now: Int64) -> String? {
        guard let token = inventory.tokens[hash] else { return "is not known to this head office" }
        if case .site(let id) = token.value.scope, site(id: id) == nil {
            return inventory.sites[id]?.removed == false
                ? "is for a site that was added twice, and the other one is in effect"
                : "is for a site that was removed"
        }
        if token.removed { return "was revoked" }
        let suspension = "is suspended until edgenode fleet reject lifts a removal that a site has returned"
        if isSuspended(.token, hash) { return suspension }
        if case .site(let id) = token.value.scope, isSuspended(.site, id) { return suspension }
        if token.value.expires <= now { return "has expired" }
        return token.value.singleUse && !allMembers(.token(hash)).isEmpty ? "has already been used" : nil
    }
}
