/// The operations on a table of the inventory that do not depend on the type of its values.
protocol InventoryTable {
    func count(in inventory: Inventory) -> Int
    func ids(in inventory: Inventory) -> [String]
    func copy(from source: Inventory, newerThan other: Inventory, to target: inout Inventory)
    func copy(_ ids: Set<String>, from source: Inventory, to target: inout Inventory)
    func merge(_ source: Inventory, into target: inout Inventory)
}

struct StoredTable<Value: Codable & Sendable & Equatable>: InventoryTable {
    private let path: WritableKeyPath<Inventory, Inventory.Table<Value>>

    init(_ path: WritableKeyPath<Inventory, Inventory.Table<Value>>) { self.path = path }

    func count(in inventory: Inventory) -> Int { inventory[keyPath: path].count }

    func ids(in inventory: Inventory) -> [String] { Array(inventory[keyPath: path].keys) }

    func copy(from source: Inventory, newerThan other: Inventory, to target: inout Inventory) {
        let known = other[keyPath: path]
        target[keyPath: path] = source[keyPath: path].filter { $1.supersedes(known[$0]) }
    }

    func copy(_ ids: Set<String>, from source: Inventory, to target: inout Inventory) {
        let entries = source[keyPath: path]
        for id in ids { target[keyPath: path][id] = entries[id] }
    }

    func merge(_ source: Inventory, into target: inout Inventory) {
        // Taking the table out first avoids a copy of it.
        var table = exchange(&target[keyPath: path], with: [:])
        table.merge(source[keyPath: path]) { $1.supersedes($0) ? $1 : $0 }
        target[keyPath: path] = table
    }
}

extension Optional where Wrapped: ExpressibleByDictionaryLiteral & Collection {
    /// A table that is stored as nil while it is empty.
    package var orEmpty: Wrapped {
        get { self ?? [:] }
        set { self = newValue.isEmpty ? nil : newValue }
    }
}
