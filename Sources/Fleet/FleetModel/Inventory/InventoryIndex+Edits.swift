extension InventoryIndex {
    /// Returns the entries to save for records that this node has edited, with a write for each changed field.
    package func entries(saving records: Inventory, now: Int64) -> Inventory {
        var change = records.newer(than: inventory)
        for type in Inventory.fieldRecords { addWrites(of: type, to: &change, now: now) }
        return change
    }

    /// Whether a site has one of these versions, and no node of release 0.4.0 is known to have that version.
    package func hasUnconfirmedSite(versions: ClosedRange<Int64>) -> Bool {
        inventory.baselines.orEmpty.contains { id, baseline in
            guard let site = inventory.sites[id], !site.removed else { return false }
            return site.version > baseline.version && versions.contains(site.version)
        }
    }

    private func addWrites<Record: FieldRecord>(of _: Record.Type, to change: inout Inventory, now: Int64) {
        for (id, entry) in change[keyPath: Record.table] where !entry.removed {
            let former = inventory[keyPath: Record.table][id]
            if Record.hasBaseline {
                guard let former else { continue }
                if inventory.baselines?[id] == nil { change.baselines.orEmpty[id] = former.baseline }
                // With the lowest possible version, a node of release 0.4.0 keeps a concurrent change of its own
                // until this node has imported it.
                change[keyPath: Record.table][id]?.version = former.nextVersion
            }
            let fields = entry.value.fields
            for name in (former?.value.fields ?? [:]).names(changedIn: fields) {
                let field = Inventory.Field(owner: id, name: Record.prefix + name, text: fields[name])
                change.write(field, replacing: writes[id]?[field.name] ?? [:], now: now)
            }
        }
    }
}

extension Inventory.Entry where Value: FieldRecord {
    var baseline: Inventory.Entry<[String: String]> { .init(value.fields, now: version) }
}
