/// Each function returns nil for a key that is to be left out.
extension TOMLNode.Value {
    package static func strings(_ texts: [String]?) -> Self? {
        texts.map { .list($0.map { TOMLNode(value: .string($0)) }) }
    }

    static func tables(_ tables: [Self?]) -> Self? {
        tables.isEmpty ? nil : .list(tables.compactMap(\.self).map { TOMLNode(value: $0) })
    }

    package static func table(of entries: KeyValuePairs<String, Self?>) -> Self? {
        table(inOrder: Array(entries))
    }

    /// The position of a key stands in for its line, by which `config show` sorts.
    static func table(inOrder entries: [(key: String, value: Self?)]) -> Self? {
        var table: [String: TOMLNode] = [:]
        for (index, entry) in entries.enumerated() {
            table[entry.key] = entry.value.map { TOMLNode(value: $0, line: index + 1) }
        }
        return table.isEmpty ? nil : .table(table)
    }
}
