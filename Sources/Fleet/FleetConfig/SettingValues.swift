import NodeConfig
import Support

/// Converts an operator's input to the values of a `SettingsLayer`: standard keys, each with one line of inline TOML.
/// Equal settings get equal texts, however they were written. The values are not validated.
package enum SettingValues {
    /// Every top-level table and every key of one, including those that a head office cannot distribute.
    private static let names: [SettingNames] =
        (try? NodeConfiguration.parse("", environment: ["HOME": "/"], sections: .ofSite).names) ?? []

    /// Returns the values of a TOML document.
    package static func parse(document text: String) throws(ConfigurationIssue) -> [String: String] {
        var values: [String: String] = [:]
        for (written, node) in entries(of: try TOMLNode.parse(text)) {
            do throws(ConfigurationIssue) {
                let key = try setting(written).name
                guard values.updateValue(try inline(node.value, of: key), forKey: key) == nil else {
                    throw issue(key, "is also set under its old name; remove that one")
                }
            } catch {
                throw ConfigurationIssue(
                    node.line.map { .line($0) } ?? .document, key: error.key, error.message)
            }
        }
        return values
    }

    /// Parses `KEY=VALUE`. The value is written as in an environment variable, or as in TOML.
    package static func parse(assignment: String) throws(ConfigurationIssue) -> (key: String, value: String) {
        guard let equals = assignment.utf8.firstIndex(of: UInt8(ascii: "=")) else {
            throw issue(
                "", "\(QuotedText(assignment)) must have the form KEY=VALUE, as in store.capacity=20GiB")
        }
        let setting = try setting(TextDecoding.trimmed(String(assignment[..<equals])))
        let text = TextDecoding.trimmed(
            String(decoding: assignment.utf8[equals...].dropFirst(), as: UTF8.self))
        return (setting.name, try inline(try value(text, of: setting), of: setting.name))
    }

    /// Returns the standard name of a key that may be written under an old one.
    package static func standardKey(_ written: String) throws(ConfigurationIssue) -> String {
        try setting(written).name
    }

    /// Returns the keys of the document's tables, and its top-level arrays of tables, in the order of their lines.
    private static func entries(of root: TOMLNode) -> [(key: String, node: TOMLNode)] {
        guard case .table(let sections) = root.value else { return [] }
        var entries: [(key: String, node: TOMLNode)] = []
        for (section, node) in sections {
            if case .table(let table) = node.value, !isArrayOfTables(section) {
                entries += table.map { (key: "\(section).\($0.key)", node: $0.value) }
            } else {
                entries.append((section, node))
            }
        }
        return entries.sorted { ($0.node.line ?? 0, $0.key) < ($1.node.line ?? 0, $1.key) }
    }

    private static func isArrayOfTables(_ section: String) -> Bool {
        SectionList.ofSite.topLevelLists.contains(section)
    }

    private static func setting(_ written: String) throws(ConfigurationIssue) -> SettingNames {
        var path: [String] = []
        let parts = written.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
        for part in parts {
            let parent = path.joined(separator: ".")
            let found = names.first { setting in
                let components = setting.name.split(separator: ".").map(String.init)
                return Array(components.dropLast()) == path
                    && (components.last == part || setting.alias == part)
            }
            guard let found else { throw issue(written, "unknown key; \(hint(for: written, in: parent))") }
            path = found.name.split(separator: ".").map(String.init)
            guard path.count == 2 || isArrayOfTables(found.name) else { continue }
            guard path.count == parts.count else {
                throw issue(written, "is part of \(found.name), which is one value; set all of \(found.name)")
            }
            return found
        }
        throw issue(written, "is a table; \(keys(of: path.joined(separator: ".")))")
    }

    /// - Parameter section: the valid table with which `written` starts, or an empty string.
    private static func hint(for written: String, in section: String) -> String {
        let all = names.map(\.name).filter { $0.contains(".") || isArrayOfTables($0) }
        let sameName = all.filter { $0.hasSuffix("." + (written.split(separator: ".").last ?? "")) }
        if let nearest = SpellingSuggestion.to(written, among: all, within: 3) ?? sameName.first {
            return "did you mean \"\(nearest)\"?"
        }
        return section.isEmpty ? "use the form TABLE.KEY, as in store.capacity" : keys(of: section)
    }

    private static func keys(of section: String) -> String {
        "use one of " + names.map(\.name).filter { $0.hasPrefix(section + ".") }.joined(separator: ", ")
    }

    private static func value(_ text: String, of setting: SettingNames) throws(ConfigurationIssue)
        -> TOMLNode.Value
    {
        let isQuoted = text.hasPrefix("\"") || text.hasPrefix("'")
        switch setting.form {
        case .string where !isQuoted:
            return .string(text)
        case .list where !isQuoted && !text.hasPrefix("["):
            return SettingKind<[String]>.strings.node(text)
        case .list where text.hasPrefix("[") && text.hasSuffix("]") && !text.contains(where: "\"'".contains):
            // The shell has removed the quotes of the items.
            return SettingKind<[String]>.strings.node(String(text.dropFirst().dropLast()))
        default:
            break
        }
        do throws(ConfigurationIssue) {
            guard case .table(let table) = try TOMLNode.parse("value = " + text).value, table.count == 1,
                let node = table["value"]
            else { throw issue("", "it has more than one value") }
            return node.value
        } catch {
            // The key's own check says best what it expects instead of a word.
            guard isQuoted || text.hasPrefix("[") || text.hasPrefix("{") else { return .string(text) }
            throw issue(setting.name, "\(QuotedText(text)) is not valid TOML: \(error.message)")
        }
    }

    private static func inline(_ value: TOMLNode.Value, of key: String) throws(ConfigurationIssue) -> String {
        guard !hasDate(value) else { throw issue(key, "write dates and times in quotes") }
        return value.inlineText
    }

    private static func hasDate(_ value: TOMLNode.Value) -> Bool {
        switch value {
        case .date: true
        case .list(let items): items.contains { hasDate($0.value) }
        case .table(let table): table.values.contains { hasDate($0.value) }
        default: false
        }
    }

    private static func issue(_ key: String, _ message: String) -> ConfigurationIssue {
        ConfigurationIssue(.document, key: TerminalText.line(String(key.prefix(100))), message)
    }
}
