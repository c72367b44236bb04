import NodeTrust

/// Puts distributed settings under the node's own.
extension ConfigurationDocument {
    /// Adds the values that neither the node itself nor a later layer sets. Arrays of tables add up, with the node's own
    /// tables first.
    /// - Parameters:
    ///   - names: the keys that exist.
    ///   - lists: the sections that are arrays of tables.
    ///   - environment: the variables that override keys.
    /// - Returns: the keys of the profile that the node overrides, and the values that are not settings at all.
    mutating func add(
        _ layers: DistributedLayers, names: [SettingNames], lists: [String], environment: [String: String]
    ) -> (
        overridden: [String], issues: [ConfigurationIssue]
    ) {
        let own = self
        let known = Dictionary(names.map { ($0.name, $0) }) { first, _ in first }
        func isOwn(_ key: String) -> Bool {
            own.paths(of: key, known).contains { own.root.node(at: $0) != nil }
                || known[key]?.variables.contains { environment[$0] != nil } == true
        }
        let hasOwnLimits = SettingsLayer.limitKeys.contains(where: isOwn)
        var hasHigherLimits = false
        var overridden = Set<String>()
        var issues: [ConfigurationIssue] = []
        for (index, layer) in layers.all.enumerated().reversed() {
            let isFromRollouts = index == 0 && layers.rollouts != nil
            let line = addOrigin(layer.origin)
            if isFromRollouts { rolloutsLine = line }
            defer { if !hasOwnLimits, layer.setsLimits { hasHigherLimits = true } }
            for (key, text) in layer.values.sorted(by: { $0.key < $1.key }) {
                if hasHigherLimits, SettingsLayer.limitKeys.contains(key) { continue }
                let node: TOMLNode
                do throws(InvalidSetting) {
                    node = try Self.value(text, of: key, known, lists: lists, line: line)
                } catch {
                    issues.append(ConfigurationIssue(.line(line), key: key, error.message))
                    continue
                }
                let path = place(of: key, known)
                let present = root.node(at: path)
                if known[key]?.isTable == true, let tables = present?.tables, let added = node.tables {
                    let ownNames = own.root.node(at: path)?.tables?.compactMap(\.identity) ?? []
                    if added.compactMap(\.identity).contains(where: ownNames.contains) {
                        overridden.insert(key)
                    }
                    let taken = tables.compactMap(\.identity)
                    let rest = added.filter { $0.identity.map(taken.contains) != true }
                    root.set(TOMLNode(value: .list(tables + rest), line: present?.line), at: path)
                } else if isFromRollouts {
                    // Neither an empty list of rules nor a rate of 0 keeps out the settings of rollouts.
                    if present == nil || isOwn(key) || key == PolicyEntry.tableName {
                        root.set(node, at: path)
                    }
                } else if isOwn(key) || hasOwnLimits && SettingsLayer.limitKeys.contains(key) {
                    overridden.insert(key)
                } else if present == nil {
                    root.set(node, at: path)
                }
            }
        }
        return (overridden.sorted(), issues)
    }

    /// The paths at which the node's files may have a key, with its present and former names.
    private func paths(of key: String, _ known: [String: SettingNames]) -> [[String]] {
        let path = key.split(separator: ".").map(String.init)
        guard let table = path.first else { return [] }
        let tables = [table, known[table]?.alias].compactMap(\.self)
        guard path.count == 2 else { return tables.map { [$0] } }
        return tables.flatMap { table in [path[1], known[key]?.alias].compactMap { $0.map { [table, $0] } } }
    }

    /// Where a key belongs. A document must not have a table or a key under two names.
    private func place(of key: String, _ known: [String: SettingNames]) -> [String] {
        let candidates = paths(of: key, known)
        return candidates.first { root.node(at: $0) != nil }
            ?? candidates.first { root.node(at: Array($0.prefix(1))) != nil } ?? candidates.first ?? [key]
    }

    private static func value(
        _ text: String, of key: String, _ known: [String: SettingNames], lists: [String], line: Int
    )
        throws(InvalidSetting) -> TOMLNode
    {
        let path = key.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
        guard path.count <= 2, !path.contains("") else {
            throw InvalidSetting("unknown key; use the form SECTION.KEY, and set a nested table as a whole")
        }
        if path.count == 1, known.keys.contains(where: { $0.hasPrefix(key + ".") }),
            !lists.contains(key)
        {
            throw InvalidSetting("is a table; set its keys one by one")
        }
        for names in known.values where known[key] == nil {
            let standard = names.name.split(separator: ".").map(String.init)
            guard let alias = names.alias, path.starts(with: standard.dropLast() + [alias]) else { continue }
            let name = (standard + path.dropFirst(standard.count)).joined(separator: ".")
            throw InvalidSetting("is the old name of \(name); use that")
        }
        guard case .table(let table)? = try? TOMLNode.parse("value = " + text).value, table.count == 1,
            let node = table["value"]
        else { throw InvalidSetting("is not a valid TOML value") }
        return node.moved(to: line)
    }
}

extension TOMLNode {
    /// What distinguishes the tables of an array such as `[[warm]]`; nil for rules.
    fileprivate var identity: String? {
        if case .string(let text)? = (node(at: ["name"]) ?? node(at: ["url"]))?.value { text } else { nil }
    }

    fileprivate func moved(to line: Int) -> TOMLNode {
        switch value {
        case .list(let items): TOMLNode(value: .list(items.map { $0.moved(to: line) }), line: line)
        case .table(let table): TOMLNode(value: .table(table.mapValues { $0.moved(to: line) }), line: line)
        default: TOMLNode(value: value, line: line)
        }
    }

    /// Creates the tables on the way.
    mutating func set(_ node: TOMLNode, at path: [String]) {
        guard let key = path.first else {
            self = node
            return
        }
        guard case .table(var table) = value else { return }
        table[key, default: TOMLNode(value: .table([:]), line: node.line)].set(
            node, at: Array(path.dropFirst()))
        value = .table(table)
    }
}
