import Support

/// A TOML document in which single keys can be changed. All other lines stay as they are, including comments.
package struct EditableTOML {
    package enum Value: Equatable {
        case string(String)
        case strings([String])
        case integer(Int)

        var text: String {
            switch self {
            case .string(let text): StringLiteral.quoted(text)
            case .strings(let items): "[" + items.map(StringLiteral.quoted).joined(separator: ", ") + "]"
            case .integer(let number): "\(number)"
            }
        }
    }

    package struct Table {
        /// The dotted name.
        let name: String
        /// The position in an array of tables; nil for a plain table.
        var index: Int?

        package init(_ name: String) { self.name = name }

        var header: String { index == nil ? "[\(name)]" : "[[\(name)]]" }
    }

    private let file: String
    private var lines: [String]
    private var root: TOMLNode

    /// - Parameter file: the path that errors name.
    package init(_ text: String, file: String) throws(CommandFailure) {
        self.file = file
        lines = text.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).map {
            String(decoding: $0, as: UTF8.self)
        }
        guard let root = try? TOMLNode.parse(text) else {
            throw CommandFailure(.configuration, "\(file) is not valid TOML; run: edgenode config check")
        }
        self.root = root
    }

    package var text: String { lines.joined(separator: "\n") }

    /// Returns the items of an array of tables.
    package func tables(_ name: String) -> [Table] {
        guard case .list(let items)? = node(of: Table(name))?.value else { return [] }
        return items.indices.map { index in
            var table = Table(name)
            table.index = index
            return table
        }
    }

    /// Returns nil if the key is missing or has another type.
    package func value(_ key: String, in table: Table) -> Value? {
        switch Self.child(key, of: node(of: table))?.value {
        case .string(let text)?: .string(text)
        case .integer(let number)?: .integer(number)
        case .list(let items)?:
            .strings(items.compactMap { if case .string(let text) = $0.value { text } else { nil } })
        default: nil
        }
    }

    /// Returns the value of a key that takes a list or a single string.
    package func strings(_ key: String, in table: Table) -> [String] {
        switch value(key, in: table) {
        case .string(let text)?: [text]
        case .strings(let items)?: items
        case .integer?, nil: []
        }
    }

    /// Replaces or adds a key, or removes it if `value` is nil.
    /// - Throws: if the key is in an inline table, or would have to be added to a table without a header.
    package mutating func set(_ key: String, to value: Value?, in table: Table) throws(CommandFailure) {
        guard self.value(key, in: table) != value else { return }
        let failure = CommandFailure(
            .configuration,
            "cannot change \(table.name).\(key) in \(file); write it on its own line below \(table.header)")
        var next = lines
        if let line = Self.child(key, of: node(of: table))?.line {
            let start = line - 1
            let name = TextDecoding.trimmed(lines[start].prefix { $0 != "=" })
            // A list may continue on further lines.
            let end = lines.indices[start...].first {
                (try? TOMLNode.parse(lines[start...$0].joined(separator: "\n") + "\n")) != nil
            }
            guard let end, name == key || name.hasSuffix(".\(key)") else { throw failure }
            next.replaceSubrange(start...end, with: value.map { ["\(name) = \($0.text)"] } ?? [])
        } else if let value, let header = headerIndex(of: table) {
            next.insert("\(key) = \(value.text)", at: header + 1)
        } else if let value, table.index == nil {
            next += [table.header, "\(key) = \(value.text)", ""]
        }
        guard let changed = try? Self(next.joined(separator: "\n"), file: file),
            changed.value(key, in: table) == value
        else { throw failure }
        self = changed
    }

    /// Adds a table, given with its header, at the end.
    package mutating func append(_ table: String) throws(CommandFailure) {
        self = try Self("\(text)\n\(table)\n", file: file)
    }

    private func headerIndex(of table: Table) -> Int? {
        let first = table.index == nil ? 1 : node(of: table)?.line ?? lines.count
        return lines.indices[(first - 1)...].first { index in
            lines[index].prefix { $0 != "#" }.filter { !$0.isWhitespace } == table.header
        }
    }

    private func node(of table: Table) -> TOMLNode? {
        let found = table.name.split(separator: ".").reduce(Optional(root)) { Self.child(String($1), of: $0) }
        guard let index = table.index else { return found }
        guard case .list(let items)? = found?.value, items.indices.contains(index) else { return nil }
        return items[index]
    }

    private static func child(_ key: String, of node: TOMLNode?) -> TOMLNode? {
        if case .table(let table)? = node?.value { table[key] } else { nil }
    }
}
