extension InventoryIndex {
    /// Returns the entries to save for records that this node has edited, with a write for each changed field.
    package func entries(saving records: Inventory, now: Int64) -> Inventory {
        var change = records.newer(than: inventory)
        for type in Inventory.fieldRecords { addWrites(of: type, to: &change, now: now) }
        return change
    }

    /// Returns writes of the current values of fields, so that a receipt cannot replace them with values from before
    /// a restore. Leaves out the fields that `records` changes, and those that were written since the restore.
    package func rewriting(
        fields names: [String], of owner: String, saving records: Inventory, restored: Int64, now: Int64
    ) -> Inventory {
        var change = Inventory()
        let saved = entries(saving: records, now: now).fields.orEmpty.values.map(\.value)
        for name in Set(names).subtracting(saved.filter { $0.owner == owner }.map(\.name)) {
            let seen = writes[owner]?[name] ?? [:]
            guard seen.values.allSatisfy({ $0.version < restored }) else { continue }
            var field = Inventory.Field(owner: owner, name: name, text: nil)
            field.text = value(of: field)
            change.write(field, replacing: seen, now: now)
        }
        if !change.isEmpty, inventory.baselines?[owner] == nil {
            change.baselines.orEmpty[owner] = inventory.sites[owner]?.baseline
        }
        return change
    }

    /// Returns the value that is in effect for the field of a write.
    func value(of write: Inventory.Field) -> String? {
        var current = Inventory.Field(
            owner: write.owner, name: write.name, text: field(write.name, of: write.owner))
        for type in Inventory.fieldRecords { read(&current, from: type) }
        return current.text
    }

    private func read<Record: FieldRecord>(_ field: inout Inventory.Field, from _: Record.Type) {
        guard field.name.hasPrefix(Record.prefix) else { return }
        let name = String(field.name.dropFirst(Record.prefix.count))
        field.text = inventory[keyPath: Record.table][field.owner]?.value.fields[name]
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
