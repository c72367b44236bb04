import NodeTrust

/// Merges the records of another head office node, a backup or a site into an inventory
/// (Sources/Fleet/state-formats.md). The result depends on neither a clock nor the node that computes it.
package struct InventoryMerge {
    /// The entries to save.
    package private(set) var change = Inventory()
    /// The inventory with these entries.
    package private(set) var index: InventoryIndex
    /// The fields of sites that are not in effect, because the values of both sides together exceed a limit.
    private(set) var excess: [Inventory.Field] = []
    let before: InventoryIndex

    package init(_ other: Inventory, into before: InventoryIndex) {
        self.before = before
        index = before
        add(other)
        for type in Inventory.fieldRecords {
            for side in [before.inventory, other] { importChanges(of: type, from: side) }
            applyFields(to: type)
        }
        demoteEmptySites()
        keepTokensInEffect(sharedWith: other)
    }

    /// The names of the sites whose records or members have changed.
    var changedNames: Set<String> {
        let ids = Array(change.sites.keys) + change.members.values.map(\.value.site)
        return Set(ids.compactMap { index.inventory.sites[$0]?.value.name })
    }

    private mutating func add(_ records: Inventory) {
        let newer = records.newer(than: index.inventory)
        guard !newer.isEmpty else { return }
        change.merge(newer)
        index.merge(newer)
    }

    /// Writes the fields that a side without a baseline, such as a node of release 0.4.0, has changed in a record.
    private mutating func importChanges<Record: FieldRecord>(of _: Record.Type, from side: Inventory) {
        guard Record.hasBaseline else { return }
        var imported = Inventory()
        for (id, entry) in side[keyPath: Record.table] where !entry.removed && side.baselines?[id] == nil {
            guard let baseline = index.inventory.baselines?[id], entry.version > baseline.version else {
                continue
            }
            imported.baselines.orEmpty[id] = entry.baseline
            let fields = entry.value.fields
            for name in baseline.value.names(changedIn: fields) {
                let field = Inventory.Field(owner: id, name: Record.prefix + name, text: fields[name])
                let seen = index.writes[id]?[field.name] ?? [:]
                let current = seen.isEmpty ? baseline.value[name] : seen.winner?.value.text
                // Every node that imports this change derives the same ID.
                let writeID = String(SiteToken.hash(of: "\(id) \(entry.version) \(field.name)").prefix(24))
                guard current != field.text, index.inventory.fields?[writeID] == nil else { continue }
                let isConcurrent = current != baseline.value[name]
                imported.write(field, replacing: isConcurrent ? [:] : seen, id: writeID, now: entry.version)
            }
        }
        add(imported)
    }

    /// Gives each changed record the values of its fields.
    private mutating func applyFields<Record: FieldRecord>(to _: Record.Type) {
        var records = Inventory()
        let owners = change.fields.orEmpty.values.map(\.value.owner)
        for id in Set(change[keyPath: Record.table].keys).union(owners) {
            guard var entry = index.inventory[keyPath: Record.table][id], !entry.removed else { continue }
            var fields = entry.value.fields
            for (name, writes) in index.writes[id] ?? [:] where name.hasPrefix(Record.prefix) {
                fields[String(name.dropFirst(Record.prefix.count))] = writes.winner?.value.text
            }
            guard fields != entry.value.fields else { continue }
            entry = entry.updated(now: 0) { $0.fields = fields }
            records[keyPath: Record.table][id] = entry
            excess += entry.value.fields.names(changedIn: fields).map {
                Inventory.Field(owner: id, name: Record.prefix + $0, text: fields[$0])
            }
        }
        add(records)
    }

    /// Of the sites that have one name, those that never had a member are made to rank after one that has members.
    /// Changing their records instead of the ranking makes release 0.4.0 choose the same site, and keeps the choice
    /// when a node is removed later.
    private mutating func demoteEmptySites() {
        var records = Inventory()
        for name in changedNames {
            let sites = index.rankedSites(named: name)
            let empty = sites.prefix { index.allMembers(.site($0.key)).isEmpty }
            guard let winner = sites.dropFirst(empty.count).first?.value.value else { continue }
            for (id, site) in empty {
                records.sites[id] = site.updated(now: 0) {
                    $0.created = min(winner.created, .max - 1) + 1
                    if winner.origin == .imaged { $0.origin = .imaged }
                }
            }
        }
        add(records)
    }

    /// A playbook may add a site on both sides with the same supplied token. It must lead to the site that has won.
    private mutating func keepTokensInEffect(sharedWith other: Inventory) {
        var records = Inventory()
        for (hash, theirs) in other.tokens {
            guard let own = before.inventory.tokens[hash], own.value.scope != theirs.value.scope,
                let merged = index.inventory.tokens[hash], !merged.removed,
                case .site(let first) = own.value.scope, case .site(let second) = theirs.value.scope,
                let name = index.inventory.sites[first]?.value.name,
                let winner = index.site(named: name)?.key, [first, second].contains(winner),
                index.inventory.sites[second]?.value.name == name
            else { continue }
            records.tokens[hash] = merged.updated(now: 0) { $0.scope = .site(id: winner) }
        }
        add(records)
    }
}
