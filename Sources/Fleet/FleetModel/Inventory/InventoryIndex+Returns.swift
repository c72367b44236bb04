import NodeTrust
import Support

/// Holds and decides the changes that sites have returned (Sources/Hosted/backup.md).
extension InventoryIndex {
    /// The most bytes of all undecided changes together.
    package static let returnedByteLimit = 32 << 20

    /// The undecided changes that would alter something, by ID. A removal of an unknown record is left out until
    /// that record returns.
    package var waitingChanges: [String: ReturnedChange] { undecided.filter { isEffective($1) } }

    /// The IDs of the undecided changes that later ones have replaced.
    package var outdatedChanges: [String] { undecided.filter { isOutdated($1) }.map(\.key) }

    /// Whether a change has been returned before, even if it is decided.
    package func knowsChange(id: String) -> Bool { inventory.returned?[id] != nil }

    /// Whether a returned removal suspends the access of a node.
    package func isSuspended(node key: String) -> Bool {
        guard !suspended.isEmpty, let (id, entry) = member(key: key) else { return false }
        return isSuspended(.member, id) || isSuspended(.site, entry.value.site)
    }

    func isSuspended(_ kind: Removal.Kind, _ id: String) -> Bool { suspended[kind]?.contains(id) == true }

    /// Returns the records that make changes wait for a decision. Leaves out the known ones.
    /// - Throws: if too many are undecided.
    package func holding(_ changes: [ReturnedChange], now: Int64) throws(CommandFailure) -> Inventory {
        let new = changes.map { ($0.id, Inventory.Entry($0, now: now)) }.filter { !knowsChange(id: $0.0) }
        guard !new.isEmpty else { return Inventory() }
        let all: [ReturnedChange] = new.map { $0.1.value } + Array(undecided.values)
        guard all.map(\.size).reduce(0, +) <= Self.returnedByteLimit else {
            throw CommandFailure(
                .unavailable,
                "too many returned changes are undecided; at the head office, run edgenode fleet approve or reject"
            )
        }
        var records = Inventory()
        records.returned = Dictionary(new) { first, _ in first }
        return records
    }

    /// Returns the records that end the wait of changes, without applying them.
    package func dismissing(_ ids: [String]) -> Inventory {
        var records = Inventory()
        for id in ids {
            guard var entry = inventory.returned?[id], !entry.removed else { continue }
            entry.value = ReturnedChange(from: entry.value.source)
            records.returned.orEmpty[id] = entry.tombstone
        }
        return records
    }

    /// Returns the records for `InventoryMerge` that apply changes. Lists are no part of the inventory.
    package func applying(_ changes: [ReturnedChange]) -> Inventory {
        let effective = changes.filter(isEffective)
        var records = applying(settings: effective.compactMap(\.setting))
        for change in effective {
            if let authority = change.authority {
                records.authorities.orEmpty[authority.site] = authority.record
            }
        }
        for removal in effective.compactMap(\.removal) { records.merge(applying(removal: removal)) }
        return records
    }

    /// Returns the records that remove the sites which have returned in the place of those whose removal is rejected.
    /// A receipt states the age of its site, so that site could otherwise keep the name.
    package func rejecting(_ changes: [ReturnedChange]) -> Inventory {
        let kept = Set(changes.compactMap(\.removal).filter { $0.kind == .site }.map(\.id))
        var records = Inventory()
        for name in kept.compactMap({ inventory.sites[$0]?.value.name }) {
            for (id, site) in allSites(named: name) where !site.removed && !kept.contains(id) {
                records.merge(applying(removal: Removal(kind: .site, id: id, owner: id, subject: name)))
            }
        }
        return records
    }

    func applying(settings: [ReturnedChange.Setting]) -> Inventory {
        var records = Inventory()
        // Two writes of one field would count as a conflict.
        let byField = Dictionary(grouping: settings) { [$0.write.value.owner, $0.write.value.name] }
        for group in byField.values {
            guard let last = group.max(by: { ($0.write.version, $0.id) < ($1.write.version, $1.id) }) else {
                continue
            }
            let (owner, name) = (last.write.value.owner, last.write.value.name)
            records.fields.orEmpty[last.id] = last.write
            if name.hasPrefix(Inventory.Site.prefix), inventory.baselines?[owner] == nil {
                records.baselines.orEmpty[owner] = inventory.sites[owner]?.baseline
            }
            if name.hasPrefix(SiteScope.prefix), inventory[scopeOf: owner] == nil {
                records[scopeOf: owner] = Inventory.Entry(SiteScope(), now: 0)
            }
        }
        replaceOlderWrites(in: &records)
        return records
    }

    private func applying(removal: Removal) -> Inventory {
        var records = Inventory()
        let id = removal.id
        switch removal.kind {
        case .member: records.members[id] = inventory.members[id]?.tombstone
        case .token: records.tokens[id] = inventory.tokens[id]?.tombstone
        case .site:
            records.sites[id] = inventory.sites[id]?.updated(now: 0) { $0.secret = "" }.tombstone
            records.authorities.orEmpty[id] =
                inventory.authorities?[id]?.updated(now: 0) { $0.secret = "" }
                .tombstone
            records.members = allMembers(.site(id)).mapValues(\.tombstone)
            records.tokens = inventory.tokens.filter { $1.value.scope == .site(id: id) }.mapValues(
                \.tombstone)
        }
        return records
    }

    func isEffective(_ change: ReturnedChange) -> Bool {
        guard !isOutdated(change) else { return false }
        guard let removal = change.removal else { return true }
        switch removal.kind {
        case .site: return inventory.sites[removal.id] != nil
        case .token: return inventory.tokens[removal.id] != nil
        case .member:
            return inventory.members[removal.id].flatMap { member(key: $0.value.node.key) }?.key == removal.id
        }
    }

    func isOutdated(_ change: ReturnedChange) -> Bool {
        if let setting = change.setting {
            let field = setting.write.value
            let isReplaced = writes[field.owner]?[field.name]?.contains {
                ($1.version, $0) > (setting.write.version, setting.id)
            }
            return isReplaced == true || inventory.fields?[setting.id] != nil
                || inventory.sites[field.owner]?.removed == true
        }
        if let authority = change.authority {
            let current = inventory.authorities?[authority.site]
            return !authority.record.supersedes(current)
                || current?.value.secret == authority.record.value.secret
                || inventory.sites[authority.site]?.removed == true
        }
        guard let removal = change.removal else { return false }
        switch removal.kind {
        case .site: return inventory.sites[removal.id]?.removed == true
        case .member: return inventory.members[removal.id]?.removed == true
        case .token: return inventory.tokens[removal.id]?.removed == true
        }
    }
}
