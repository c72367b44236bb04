import Support

/// The configuration file merged with its drop-in files, the distributed settings, and the layer of an enrolled
/// node's site.
struct ConfigurationDocument {
    /// The lines of each drop-in file are numbered from a multiple of this, so that a line also identifies its file.
    private static let linesPerFile = 1 << 32

    var root: TOMLNode
    private let dropIns: [String]
    /// The name of the layer of an enrolled node or a client node.
    private var siteSource: String?
    /// The environment variables that do not override that layer.
    private var replacedVariables: [String] = []
    /// The distributed layers, which are numbered like files after the site's layer.
    private var origins: [String] = []
    var rolloutsLine: Int?

    /// A later file replaces the values of an earlier one, and adds to its tables and arrays of tables.
    init(_ text: String, file: String?, dropIns: [(file: String, text: String)]) throws(ConfigurationError) {
        self.dropIns = dropIns.map(\.file)
        do { root = try TOMLNode.parse(text) } catch { throw ConfigurationError(file: file, issues: [error]) }
        for (index, dropIn) in dropIns.enumerated() {
            do {
                root = Self.merge(
                    root, Self.shift(try TOMLNode.parse(dropIn.text), by: (index + 1) * Self.linesPerFile))
            } catch {
                throw ConfigurationError(file: dropIn.file, issues: [error])
            }
        }
    }

    /// Merges the layer of a site like one more drop-in file.
    mutating func add(_ layer: TOMLNode.Value?, source: String, replacing variables: [String]) {
        siteSource = source
        replacedVariables = variables
        guard let table = layer else { return }
        root = Self.merge(
            root, Self.shift(TOMLNode(value: table), by: (dropIns.count + 1) * Self.linesPerFile))
    }

    /// Returns the line that all values of a distributed layer have.
    mutating func addOrigin(_ origin: String) -> Int {
        origins.append(origin)
        return firstDistributedLine + (origins.count - 1) * Self.linesPerFile
    }

    var firstDistributedLine: Int { (dropIns.count + 2) * Self.linesPerFile }

    /// Returns the name of the layer if the line does not belong to a file.
    private func layer(at line: Int) -> String? {
        if line >= firstDistributedLine { return origins[(line - firstDistributedLine) / Self.linesPerFile] }
        return line / Self.linesPerFile > dropIns.count ? siteSource : nil
    }

    private static func shift(_ node: TOMLNode, by offset: Int) -> TOMLNode {
        var shifted = TOMLNode(value: node.value, line: (node.line ?? 1) + offset)
        if case .list(let items) = node.value { shifted.value = .list(items.map { shift($0, by: offset) }) }
        if case .table(let table) = node.value {
            shifted.value = .table(table.mapValues { shift($0, by: offset) })
        }
        return shifted
    }

    private static func merge(_ earlier: TOMLNode, _ later: TOMLNode) -> TOMLNode {
        if case (.table(let old), .table(let new)) = (earlier.value, later.value) {
            return TOMLNode(value: .table(old.merging(new, uniquingKeysWith: merge)), line: earlier.line)
        }
        guard let old = earlier.tables, let new = later.tables else { return later }
        return TOMLNode(value: .list(old + new), line: earlier.line)
    }

    /// Moves an issue to the drop-in file or layer that it is about.
    func locate(_ issue: ConfigurationIssue) -> ConfigurationIssue {
        guard case .line(let line) = issue.source, line >= Self.linesPerFile else { return issue }
        var issue = issue
        issue.source = layer(at: line) == nil ? .line(line % Self.linesPerFile) : .document
        issue.dropIn = layer(at: line) ?? dropIns[line / Self.linesPerFile - 1]
        return issue
    }

    // MARK: showing

    /// Returns the settings as TOML, each with its origin.
    /// - Parameter overrides: the environment variables that are settings.
    func lines(file: String, overrides: [String: String]) -> [String] {
        func origin(_ node: TOMLNode) -> String {
            let line = node.line ?? 1
            if let layer = layer(at: line) {
                return line < firstDistributedLine ? layer : "the head office (\(layer))"
            }
            return
                "\(line < Self.linesPerFile ? file : dropIns[line / Self.linesPerFile - 1]):\(line % Self.linesPerFile)"
        }
        func lines(_ node: TOMLNode, path: [String]) -> [String] {
            guard case .table(let table) = node.value else { return [] }
            var (values, sections) = ([String](), [String]())
            for (key, child) in table.sorted(by: {
                ($0.value.line ?? 0, $0.key) < ($1.value.line ?? 0, $1.key)
            }) {
                let full = path + [Self.text(ofKey: key)]
                if let tables = child.tables {
                    for item in tables {
                        sections += ["", "[[\(full.joined(separator: "."))]]"] + lines(item, path: full)
                    }
                } else if case .table = child.value {
                    sections += ["", "[\(full.joined(separator: "."))]"] + lines(child, path: full)
                } else {
                    let variable = ConfigurationReader.prefix + full.joined(separator: "_").uppercased()
                    let value = key == "password_hash" ? "\"(hidden)\"" : Self.text(of: child.value)
                    let isOverridden =
                        overrides[variable] != nil && !replacedVariables.contains(variable)
                    let note = isOverridden ? ", overridden by \(variable)" : ""
                    values.append(
                        "\(Self.text(ofKey: key)) = \(value)  # \(TerminalText.line(origin(child)))\(note)")
                }
            }
            return values + sections
        }
        let variables = overrides.sorted { $0.key < $1.key }.map { "# \($0)=\(TerminalText.line($1))" }
        return lines(root, path: []) + (variables.isEmpty ? [] : ["", "# From the environment:"] + variables)
    }

    private static func text(ofKey key: String) -> String {
        !key.isEmpty && key.utf8.allSatisfy { ASCII.isAlphanumeric($0) || "_-".utf8.contains($0) }
            ? key : StringLiteral.quoted(key)
    }

    static func text(of value: TOMLNode.Value) -> String {
        switch value {
        case .string(let text): StringLiteral.quoted(text)
        case .integer(let number): "\(number)"
        case .number(let number): "\(number)"
        case .flag(let flag): "\(flag)"
        case .date: "\"(a date)\""
        case .list(let items): "[" + items.map { text(of: $0.value) }.joined(separator: ", ") + "]"
        case .table(let table):
            "{" + table.map { "\(text(ofKey: $0)) = \(text(of: $1.value))" }.sorted().joined(separator: ", ")
                + "}"
        }
    }
}

extension TOMLNode {
    package func node(at path: [String]) -> TOMLNode? {
        path.reduce(self) { (node: TOMLNode?, key) in
            if case .table(let table)? = node?.value { table[key] } else { nil }
        }
    }

    /// The items of an array of tables that is not empty.
    package var tables: [TOMLNode]? {
        guard case .list(let items) = value, case .table? = items.first?.value else { return nil }
        return items
    }
}

extension TOMLNode.Value {
    /// The value as one line of TOML.
    package var inlineText: String { ConfigurationDocument.text(of: self) }
}
