import FoundationEssentials
import GoModule
import NodeConfig
import Routing
import Support

/// The names that a node has learned from its parents and peers (Sources/Node/state-formats.md).
package struct LearnedNames: Codable, Sendable, Equatable {
    private static let currentVersion = 1
    private static let byteLimit = 16 << 20

    private var version = LearnedNames.currentVersion
    /// The name tables, keyed by the parent's URL.
    package var parents: [String: NameTable] = [:]
    /// The hashed names, keyed by the member's public key.
    package var members: [String: HashedNames] = [:]
    /// The patterns of the node's own `[[go.hosted]]` tables below which nothing is published. Commands read them here.
    package var unpublished: [String]?

    package init() {}

    package init(parsing bytes: [UInt8]) throws {
        guard bytes.count <= Self.byteLimit else { throw WireError.malformed("more than 16 MiB") }
        self = try JSONDecoder().decode(LearnedNames.self, from: Data(bytes))
        guard version == Self.currentVersion else { throw WireError.malformed("version \(version)") }
    }

    /// Reads the file, blocking the thread. A missing file yields no names.
    package init(in path: String) throws {
        guard let bytes = try StateFile(path).read() else {
            self.init()
            return
        }
        try self.init(parsing: bytes)
    }

    package func encoded() throws -> [UInt8] {
        let encoder = JSONEncoder(formatting: [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes])
        return Array(try encoder.encode(self))
    }

    /// Drops the tables of former parents once a current parent has sent a complete table. Until then they
    /// stay in use, because the parent may only have changed its address.
    package mutating func forgetParents(otherThan urls: [String]) {
        guard urls.isEmpty || urls.contains(where: { parents[$0]?.isComplete == true }) else { return }
        parents = parents.filter { urls.contains($0.key) }
    }

    /// Merges all names into one table. Aliases, rewrites and the default registry come from the first
    /// parent, which is contacted first.
    package func table(for configuration: NodeConfiguration) -> NameTable {
        let urls = configuration.upstream.parents.map(\.description)
        var known = self
        known.forgetParents(otherThan: urls)
        let present = urls.compactMap { known.parents[$0] }
        let previous = known.parents.filter { !urls.contains($0.key) }.sorted { $0.key < $1.key }.map(\.value)
        let tables = present + previous
        var merged = tables.first ?? NameTable()
        merged.isComplete = urls.isEmpty || present.contains(where: \.isComplete)
        for table in tables.dropFirst() {
            let names = Set(merged.registries.flatMap(\.shortNames))
            for registry in table.registries {
                merged.registries += registry.shortNames.filter { !names.contains($0) }.map {
                    NameTable.Registry(host: $0, isPrivate: registry.isPrivate)
                }
            }
            let listed = Set(merged.registries.flatMap { [$0.host] + $0.aliases })
            let others = table.registries.filter { !listed.contains($0.host) && !$0.host.isShort }
            merged.registries += others.filter(\.isPrivate).map { NameTable.Registry(host: $0.host) }
            merged.mirrored = merged.mirrored.followed(
                by: others.filter { !$0.isPrivate }.map(\.host) + table.mirrored)
            merged.hosts = merged.hosts.followed(by: table.hosts)
            merged.modules = merged.modules.followed(by: table.modules)
            merged.privateModules = merged.privateModules.followed(by: table.privateModules)
        }
        merged.unpublishedModules = unpublishedModules(of: configuration, and: tables)
        // A rule that names an alias would match nothing if the alias were resolved here.
        let inRules = configuration.registriesInRules
        for index in merged.registries.indices {
            merged.registries[index].aliases.removeAll { !$0.isShort && inRules.contains($0.text) }
        }
        // Members with the same tables have nothing to learn from each other.
        let hashed = HashedNames.merged(tables.flatMap(\.hashed) + Array(members.values)).map {
            $0.removing(
                registries: configuration.announcedRegistries, modules: configuration.go.private.patterns)
        }
        merged.hashed = hashed.filter { !$0.isEmpty }
        return merged
    }

    /// Returns the reserved patterns for which no node has a module. An older parent does not tell, so its patterns count as
    /// published.
    private func unpublishedModules(of configuration: NodeConfiguration, and tables: [NameTable])
        -> [ModulePattern]
    {
        let own = configuration.go.onlyHosted.filter { unpublished?.contains($0.text) == true }
        var inUse = Set(configuration.go.private.patterns).subtracting(own)
        for table in tables {
            inUse.formUnion(Set(table.modules).subtracting(table.unpublishedModules))
            inUse.formUnion(table.privateModules)
        }
        return own.followed(by: tables.flatMap(\.unpublishedModules)).filter { !inUse.contains($0) }
    }
}
