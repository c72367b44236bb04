import ContainerdConfig
import NodeConfig
import OCI
import Support
import Upstream

/// A `[[registry]]` table of podman, buildah, skopeo and CRI-O (containers-registries.conf(5)). They use one table for
/// an image: the one with the longest prefix, and among equal prefixes the one in the last file.
struct RegistryTable: Codable, Equatable {
    var prefix: String
    var location: String
    /// The file that has the table.
    var file = ""
    /// The lines of the other keys.
    private var settings: [String] = []
    /// The lines of each mirror.
    private var mirrors: [[String]] = []

    init(prefix: String, location: String) {
        self.prefix = prefix
        self.location = location
    }

    /// Reads the tables of a file, or the lists of the format's version 1.
    static func all(in text: String, at path: String) throws(SettingsError) -> [RegistryTable] {
        let root = try TOMLNode(text, in: path)
        var tables: [RegistryTable] = []
        var positions: [String: Int] = [:]
        for (list, key) in [("block", "blocked"), ("insecure", "insecure")] {
            let setting = "\(key) = true"
            for name in root["registries"]?[list]?["registries"]?.stringValues.map(withoutSlashes) ?? [] {
                let position = positions[name] ?? tables.count
                positions[name] = position
                if position == tables.count { tables.append(RegistryTable(prefix: name, location: name)) }
                if !tables[position].settings.contains(setting) { tables[position].settings.append(setting) }
            }
        }
        for node in root["registry"]?.items ?? [] {
            let location = withoutSlashes(node["location"]?.stringValue ?? "")
            let prefix = withoutSlashes(node["prefix"]?.stringValue ?? "")
            var table = RegistryTable(prefix: prefix.isEmpty ? location : prefix, location: location)
            table.settings = lines(of: node, except: ["prefix", "location"])
            table.mirrors = (node["mirror"]?.items ?? []).map { lines(of: $0) }
            tables.append(table)
        }
        for index in tables.indices { tables[index].file = path }
        return tables
    }

    /// Returns the table that applies to the images of a registry, apart from those in particular namespaces.
    /// - Parameter tables: in the order of their files.
    static func applying(to registry: RegistryHost, among tables: [RegistryTable]) -> RegistryTable? {
        let host = registry.text.prefix { $0 != ":" }
        let matching = tables.filter { table in
            let isWildcard = table.prefix.hasPrefix("*.") && host.hasSuffix(table.prefix.dropFirst())
            return isWildcard || table.prefix == registry.text || table.prefix == host
        }
        let longest = matching.map(\.prefix.utf8.count).max()
        return matching.last { $0.prefix.utf8.count == longest }
    }

    /// Why the registry must not have a mirror.
    var obstacle: String? {
        if settings.contains("blocked = true") { return "\(file) blocks it" }
        return isRedirect ? "\(file) gives it another location" : nil
    }

    /// The table's mirrors, in order.
    var ownMirrors: [(location: String, isInsecure: Bool, servesAll: Bool)] {
        mirrors.map { lines in
            let table = try? TOMLNode(lines.joined(separator: "\n"), in: file)
            let servesAll =
                !settings.contains("mirror-by-digest-only = true")
                && ["", "all"].contains(table?["pull-from-mirror"]?.stringValue ?? "")
            return (
                Self.withoutSlashes(table?["location"]?.stringValue ?? ""),
                table?["insecure"]?.isTrue == true, servesAll
            )
        }
    }

    private var isRedirect: Bool { !location.isEmpty && location != prefix }

    /// Returns a table with the same effect on one registry.
    func copy(for registry: RegistryHost) -> RegistryTable {
        var copy = self
        copy.prefix = registry.text
        copy.location = isRedirect ? location : registry.text
        copy.file = ""
        return copy
    }

    /// Puts the node before the other mirrors. The path tells the node the registry.
    mutating func prepend(_ mirror: UpstreamOrigin, for registry: RegistryHost) {
        let location = StringLiteral.quoted("\(mirror.authority)/\(registry.segment)")
        mirrors.insert(["location = \(location)", "insecure = true"], at: 0)
    }

    var lines: [String] {
        let names = [
            "prefix = \(StringLiteral.quoted(prefix))", "location = \(StringLiteral.quoted(location))",
        ]
        return ["", "[[registry]]"] + names + settings + mirrors.flatMap { ["[[registry.mirror]]"] + $0 }
    }

    private static func lines(of table: TOMLNode, except omitted: [String] = []) -> [String] {
        table.members.compactMap { key, node -> String? in
            let name = key.lowercased()
            guard !omitted.contains(name),
                name.utf8.allSatisfy({ ASCII.isLower($0) || "-_".utf8.contains($0) })
            else { return nil }
            switch node.value {
            case .string(let text): return "\(name) = \(StringLiteral.quoted(text))"
            case .flag(let flag): return "\(name) = \(flag)"
            case .integer(let number): return "\(name) = \(number)"
            case .number, .date, .list, .table: return nil
            }
        }.sorted()
    }

    private static func withoutSlashes(_ text: String) -> String { text.trimmed { $0 == "/" } }
}
