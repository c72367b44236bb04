import Gossip
import Support

/// Reads and writes the fields that merge independently (Sources/Fleet/state-formats.md).
extension InventoryIndex {
    /// The owners that have or had a field.
    package var fieldOwners: [String] { writes.keys.sorted() }

    /// Returns the fields that are set and whose names start with `prefix`, by the rest of the name.
    package func fields(of owner: String, prefix: String = "") -> [String: String] {
        var found: [String: String] = [:]
        for (name, writes) in writes[owner] ?? [:] where name.hasPrefix(prefix) {
            found[String(name.dropFirst(prefix.count))] = writes.winner?.value.text
        }
        return found
    }

    package func field(_ name: String, of owner: String) -> String? {
        writes[owner]?[name]?.winner?.value.text
    }

    /// Returns the change that sets fields, or unsets those with a nil value. It is empty if they have these values
    /// and no conflict.
    package func setting(fields: [String: String?], of owner: String, now: Int64) -> Inventory {
        var change = Inventory()
        for (name, text) in fields {
            let seen = writes[owner]?[name] ?? [:]
            guard seen.isEmpty ? text != nil : seen.values.contains(where: { $0.value.text != text }) else {
                continue
            }
            change.write(Inventory.Field(owner: owner, name: name, text: text), replacing: seen, now: now)
        }
        return change
    }

    /// Returns all records of a site, including its revoked members and the tokens that they used.
    package func records(ofSite id: String) -> Inventory {
        let members = allMembers(.site(id))
        let owners = Set(members.keys).union([id])
        var ids = owners.union(members.values.compactMap(\.value.token))
        ids.formUnion(inventory.tokens.filter { $1.value.scope == .site(id: id) }.keys)
        ids.formUnion(inventory.fields.orEmpty.filter { owners.contains($1.value.owner) }.keys)
        return inventory.entries(withIDs: ids)
    }
}

extension Inventory {
    mutating func write(
        _ field: Field, replacing seen: Table<Field>, id: String = Hex.encode(Blake2b.random(12)), now: Int64
    ) {
        // An address may change often, so its writes share one entry instead of leaving tombstones.
        let id = field.name == "node.address" ? "\(field.owner).address" : id
        let next = seen.values.map(\.nextVersion).max() ?? now
        for (id, var replaced) in seen {
            replaced.value.text = nil
            fields.orEmpty[id] = replaced.tombstone
        }
        fields.orEmpty[id] = Entry(field, now: max(now, next))
    }
}

extension Inventory.Table<Inventory.Field> {
    /// The write that is in effect.
    var winner: Value? { self.max { ($0.value.version, $0.key) < ($1.value.version, $1.key) }?.value }
}
