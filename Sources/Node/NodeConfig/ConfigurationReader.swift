import Support

/// Reads settings from a document and the environment, and records which keys exist.
///
/// A key is named only where it is read. Any key that is left at the end is therefore unknown, and is
/// reported with the closest valid key.
package final class ConfigurationReader {
    private let root: [String: TOMLNode]
    private let environment: [String: String]
    private let firstDistributedLine: Int
    private let permitted: SettingScope
    let addedSections: SectionList
    let rolloutsLine: Int?
    private var sections = KnownKeys()
    private var leftovers: [(section: String, unread: [String: TOMLNode], known: KnownKeys)] = []
    private(set) var issues: [ConfigurationIssue] = []
    /// Settings that are accepted but are probably mistakes.
    private(set) var warnings: [ConfigurationIssue] = []
    /// Every key and table that the parser looked for, in order.
    private(set) var names: [SettingNames] = []
    private var noted: Set<String> = []
    /// Every environment variable that overrides a key.
    private(set) var variables: [String] = []

    /// Variables that have the prefix but are not settings.
    static let reserved = ["EDGENODE_CONFIG", "EDGENODE_TRUST_LOOPBACK"]
    static let prefix = "EDGENODE_"

    /// - Parameter permitted: the least open scope that a distributed key may have.
    init(
        _ document: ConfigurationDocument, sections: SectionList, environment: [String: String],
        permitted: SettingScope = .everyNode
    ) {
        addedSections = sections
        self.permitted = permitted
        if case .table(let table) = document.root.value { root = table } else { root = [:] }
        self.environment = environment
        firstDistributedLine = document.firstDistributedLine
        rolloutsLine = document.rolloutsLine
    }

    func isDistributed(_ source: ConfigurationIssue.Source) -> Bool {
        if case .line(let line) = source { line >= firstDistributedLine } else { false }
    }

    /// Returns why a value is refused if it comes from the head office, or nil.
    func refusal(of value: TOMLNode.Value, for key: String, from source: ConfigurationIssue.Source) -> String?
    {
        guard isDistributed(source) else { return nil }
        return SettingScope(of: key).refusal(permitting: permitted)
            ?? SettingScope.refusal(of: value, for: key)
    }

    /// The table of a section; empty if the document does not have it.
    package func section<Section: ConfigurationSection>(_: Section.Type) -> SectionReader {
        let (name, node) = find(Section.tableName, alias: Section.tableAlias)
        var table: [String: TOMLNode] = [:]
        if case .table(let entries)? = node?.value {
            table = entries
        } else if let node {
            report(node, name, "must be a table; write [\(name)] on its own line")
        }
        let names = [Section.tableName] + (Section.tableAlias.map { [$0] } ?? [])
        return SectionReader(self, name, table, line: node?.line, variableSections: names)
    }

    /// The tables of an array of tables; nil if the document does not have it.
    package func list<Section: ConfigurationSection>(_: Section.Type) -> [SectionReader]? {
        let (name, node) = find(Section.tableName, alias: Section.tableAlias)
        guard let node else { return nil }
        if let line = node.line,
            let refusal = refusal(of: node.value, for: Section.tableName, from: .line(line))
        {
            report(node, name, refusal)
            return nil
        }
        return tables(in: node, key: name)
    }

    /// A top-level node and its name as written in the document.
    private func find(_ name: String, alias: String?) -> (name: String, node: TOMLNode?) {
        sections.add(name, alias: alias)
        note(name) { SettingNames(name: $0, alias: alias, isTable: true) }
        guard let alias, let aliased = root[alias] else { return (name, root[name]) }
        guard let node = root[name] else { return (alias, aliased) }
        report(
            aliased, alias,
            "is the old name of [\(name)], which is also present; move its keys to [\(name)] and remove [\(alias)]"
        )
        return (name, node)
    }

    func tables(in node: TOMLNode, key: String) -> [SectionReader] {
        guard case .list(let nodes) = node.value else {
            report(node, key, "must be a list of tables; write [[\(key)]] before each table")
            return []
        }
        return nodes.compactMap { node in
            guard case .table(let table) = node.value else {
                report(node, key, "must contain only tables; write [[\(key)]] before each table")
                return nil
            }
            return SectionReader(self, key, table, line: node.line, variableSections: [])
        }
    }

    func report(_ node: TOMLNode, _ key: String, _ message: String) {
        issues.append(ConfigurationIssue(node.line.map { .line($0) } ?? .document, key: key, message))
    }

    func report(_ source: ConfigurationIssue.Source, _ key: String, _ message: String) {
        issues.append(ConfigurationIssue(source, key: key, message))
    }

    func warn(_ source: ConfigurationIssue.Source, _ key: String, _ message: String) {
        warnings.append(ConfigurationIssue(source, key: key, message))
    }

    /// Describes each name only once, because a list may have thousands of tables with the same keys.
    func note(_ name: String, _ describe: (String) -> SettingNames) {
        if noted.insert(name).inserted { names.append(describe(name)) }
    }

    func variable(_ name: String) -> String? {
        variables.append(name)
        // `docker run --env-file` passes quotes and carriage returns through unchanged.
        return environment[name].map { TextDecoding.word($0) }
    }

    func finished(_ section: String, _ rest: [String: TOMLNode], known: KnownKeys) {
        leftovers.append((section, rest, known))
    }

    /// Reports unknown variables, and up to 100 unknown keys and tables. Call it once, after all sections have been read.
    func reportUnknown() {
        // Each hint compares a name with all valid ones, and a rollout's settings can have thousands of names.
        let limit = issues.count + 100
        for (name, node) in root.sorted(by: { $0.key < $1.key })
        where issues.count < limit && !sections.contains(name) {
            if let home = leftovers.first(where: { $0.known.contains(name) })?.section {
                report(node, name, "is outside its table; move it under [\(home)]")
            } else {
                report(node, name, "unknown section; \(sections.hint(for: name))")
            }
        }
        for (section, unread, known) in leftovers {
            for (name, node) in unread.sorted(by: { $0.key < $1.key }) where issues.count < limit {
                report(node, "\(section).\(name)", "unknown key; \(known.hint(for: name))")
            }
        }
        for name in environment.keys.sorted()
        where name.hasPrefix(Self.prefix) && !variables.contains(name) && !Self.reserved.contains(name)
            && !Self.isOfService(name)
        {
            // The shared prefix would make every name look similar.
            let nearest = SpellingSuggestion.to(
                String(name.dropFirst(Self.prefix.count)),
                among: (variables + Self.reserved).map { String($0.dropFirst(Self.prefix.count)) }
            ).map { Self.prefix + $0 }
            let hint = nearest.map { "did you mean \"\($0)\"?" }
            report(
                .environment(name), "",
                "unknown setting; " + (hint ?? "unset it, or use the form EDGENODE_<SECTION>_<KEY>"))
        }
        issues.sort { Self.rank($0.source) < Self.rank($1.source) }
    }

    /// Whether the variable is a service link. Kubernetes sets these for each service in a pod's namespace,
    /// and Docker for each linked container. For a service named `edgenode`, they have the prefix of
    /// settings.
    private static func isOfService(_ name: String) -> Bool {
        let words = name.split(separator: "_")
        if words.suffix(2) == ["SERVICE", "HOST"] || words.last == "PORT" { return true }
        return zip(words, words.dropFirst()).contains { word, next in
            word == "SERVICE" && next == "PORT" || word == "PORT" && Int(next) != nil
        }
    }

    private static func rank(_ source: ConfigurationIssue.Source) -> Int {
        switch source {
        case .document: 0
        case .line(let line): line
        case .environment: Int.max
        }
    }
}

/// The valid keys of a table. Aliases are accepted but never suggested.
struct KnownKeys {
    private var names: [String] = []
    /// The standard name for each alias.
    private var aliases: [String: String] = [:]

    mutating func add(_ name: String, alias: String? = nil) {
        names.append(name)
        if let alias { aliases[alias] = name }
    }

    func contains(_ name: String) -> Bool { names.contains(name) || aliases[name] != nil }

    /// Suggests the key that is closest to `unknown`, or lists all keys.
    func hint(for unknown: String) -> String {
        guard let nearest = SpellingSuggestion.to(unknown, among: names + aliases.keys.sorted()) else {
            return "expected one of: \(names.joined(separator: ", "))"
        }
        return "did you mean \"\(aliases[nearest] ?? nearest)\"?"
    }
}
