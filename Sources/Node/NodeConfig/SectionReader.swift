/// Reads one table of the document.
///
/// Callers use the standard name of a key. Messages use the name that the user wrote, which may be an alias.
package final class SectionReader {
    /// Where a key was set, and its full name as written there.
    private struct Origin {
        var source: ConfigurationIssue.Source
        var key: String
    }

    private let reader: ConfigurationReader
    /// The name of the table as written in the document.
    private let name: String
    /// The line of the table's header, if it has one.
    private let line: Int?
    /// The section names that environment variables may use, the standard one first. Empty for a table in an
    /// array, which cannot be overridden.
    private let variableSections: [String]
    private var unread: [String: TOMLNode]
    private var known = KnownKeys()
    private var origins: [String: Origin] = [:]

    init(
        _ reader: ConfigurationReader, _ name: String, _ table: [String: TOMLNode], line: Int?,
        variableSections: [String]
    ) {
        self.reader = reader
        self.name = name
        self.unread = table
        self.line = line
        self.variableSections = variableSections
    }

    /// Whether the table comes from a rollout, which has validated it without knowing this node's settings.
    var isFromRollout: Bool { line != nil && line == reader.rolloutsLine }

    /// Whether the head office has set `key`. Call it after `read`.
    func isDistributed(_ key: String) -> Bool {
        origins[key].map { reader.isDistributed($0.source) } ?? false
    }

    private var standardName: String { variableSections.first ?? name }
    private var header: ConfigurationIssue.Source { line.map { .line($0) } ?? .document }

    /// The value of `key` from the environment, else from the document, else `fallback`.
    ///
    /// An invalid value is reported and replaced with `fallback`, so that one run finds every error.
    /// - Parameter alias: The name that earlier releases used. It is still accepted, without a warning.
    package func read<Value>(
        _ key: String, alias: String? = nil, _ kind: SettingKind<Value>, or fallback: Value
    )
        -> Value
    {
        known.add(key, alias: alias)
        let spellings = [key] + (alias.map { [$0] } ?? [])
        let fullName = "\(standardName).\(key)"
        reader.note(fullName) { name in
            let variables = variableSections.flatMap { section in spellings.map { Self.variable(section, $0) }
            }
            return SettingNames(name: name, alias: alias, variables: variables, form: .init(kind))
        }
        let written = takeFromDocument(spellings)
        let override = findInEnvironment(spellings).map { (origin: $0.origin, value: kind.node($0.text)) }
        guard let (origin, value) = override ?? written else { return fallback }
        origins[key] = origin
        if let refusal = reader.refusal(of: value, for: fullName, from: origin.source) {
            refuse(key, refusal)
            return fallback
        }
        do {
            return try kind.read(value)
        } catch {
            refuse(key, error.message)
            return fallback
        }
    }

    private func takeFromDocument(_ spellings: [String]) -> (origin: Origin, value: TOMLNode.Value)? {
        var found: (origin: Origin, value: TOMLNode.Value)?
        for spelling in spellings {
            guard let node = unread.removeValue(forKey: spelling) else { continue }
            let origin = Origin(source: node.line.map { .line($0) } ?? header, key: "\(name).\(spelling)")
            if let found {
                reader.report(
                    origin.source, origin.key,
                    "is the old name of \(found.origin.key), which is also set; remove \(spelling)")
            } else {
                found = (origin, node.value)
            }
        }
        return found
    }

    private static func variable(_ section: String, _ key: String) -> String {
        ConfigurationReader.prefix + "\(section)_\(key)".uppercased()
    }

    private func findInEnvironment(_ spellings: [String]) -> (origin: Origin, text: String)? {
        var found: (variable: String, origin: Origin, text: String)?
        for section in variableSections {
            for spelling in spellings {
                let variable = Self.variable(section, spelling)
                guard let text = reader.variable(variable) else { continue }
                let origin = Origin(source: .environment(variable), key: "\(section).\(spelling)")
                if let found {
                    reader.report(
                        origin.source, "",
                        "is the old name of \(found.variable), which is also set; unset \(variable)")
                } else {
                    found = (variable, origin, text)
                }
            }
        }
        return found.map { ($0.origin, $0.text) }
    }

    /// Whether `key` was set, even to an invalid value. Call it after `read`.
    package func has(_ key: String) -> Bool { origins[key] != nil }

    /// The tables of a nested array of tables, such as `[[go.upstream]]`.
    func list(_ key: String) -> [SectionReader] {
        known.add(key)
        reader.note("\(standardName).\(key)") { SettingNames(name: $0, isTable: true) }
        guard let node = take(key) else { return [] }
        return reader.tables(in: node, key: "\(name).\(key)")
    }

    /// The entries of a nested table with arbitrary keys, such as `max_unused`, sorted by key.
    /// - Parameter example: A valid value, shown if the value is not a table.
    func pairs(
        _ key: String, such example: String = "{ \"go/*\" = \"90d\" }"
    ) -> [(key: String, node: TOMLNode)] {
        known.add(key)
        reader.note("\(standardName).\(key)") { SettingNames(name: $0) }
        guard let node = take(key) else { return [] }
        guard case .table(let table) = node.value else {
            reader.report(node, "\(name).\(key)", "must be a table, such as \(example)")
            return []
        }
        return table.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    /// Returns a nested table or array of tables, unless the head office has set it and may not.
    private func take(_ key: String) -> TOMLNode? {
        guard let node = unread.removeValue(forKey: key) else { return nil }
        let source = node.line.map { ConfigurationIssue.Source.line($0) } ?? header
        guard let refusal = reader.refusal(of: node.value, for: "\(standardName).\(key)", from: source) else {
            return node
        }
        reader.report(source, "\(name).\(key)", refusal)
        return nil
    }

    /// Reports an error at the line or variable that set `key`, or else at the table's header.
    package func refuse(_ key: String, _ message: String) {
        let origin = origin(of: key)
        reader.report(origin.source, origin.key, message)
    }

    /// Reports an error unless the program can accept pushes.
    /// - Parameter key: the key that needs them; nil for the whole table.
    func requireHosting(for key: String? = nil) {
        guard !reader.addedSections.enablesHosting else { return }
        let place = key.map { origin(of: $0) } ?? Origin(source: header, key: name)
        reader.report(place.source, place.key, "needs hosting, which this program was built without")
    }

    /// Reports a warning about `key`. The value is still accepted.
    package func warn(_ key: String, _ message: String) {
        let origin = origin(of: key)
        reader.warn(origin.source, origin.key, message)
    }

    /// Reports a warning about an environment variable that is not a setting, such as `HTTPS_PROXY`.
    func warn(variable: String, _ message: String) { reader.warn(.environment(variable), "", message) }

    private func origin(of key: String) -> Origin {
        origins[key] ?? Origin(source: header, key: "\(name).\(key)")
    }

    /// Reports an error at an entry that `pairs` returned.
    func report(_ node: TOMLNode, _ key: String, _ message: String) {
        reader.report(node, "\(name).\(key)", message)
    }

    /// Marks the table as completely read. The remaining keys are unknown.
    package func finish() { reader.finished(name, unread, known: known) }
}
