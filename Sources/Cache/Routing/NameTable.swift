import GoModule
import OCI
import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// A description of how a node resolves names, which it serves to its child nodes (Sources/Gossip/wire-formats.md).
package struct NameTable: Sendable, Equatable {
    package struct Registry: Sendable, Equatable {
        package var host: RegistryHost
        package var aliases: [RegistryHost]
        package var rewrites: RewriteChain
        package var addsLibrary: Bool
        /// Whether the entry is visible only to callers that may access the registry's private content.
        package var isPrivate: Bool
        /// Whether the node or one of its parents hosts the registry.
        package var isHosted = false

        package init(
            host: RegistryHost, aliases: [RegistryHost] = [], rewrites: RewriteChain = RewriteChain(),
            addsLibrary: Bool = false, isPrivate: Bool = true
        ) {
            self.host = host
            self.aliases = aliases
            self.rewrites = rewrites
            self.addsLibrary = addsLibrary
            self.isPrivate = isPrivate
        }

        /// The registry's names that could be mistaken for the first segment of a repository.
        package var shortNames: [RegistryHost] { ([host] + aliases).filter(\.isShort) }
    }

    package enum Default: Sendable, Equatable {
        case registry(RegistryHost)
        /// A registry whose name the caller is not allowed to see.
        case hidden
    }

    /// The URL path at which a node serves its table.
    package static let path = "/api/v1/names"
    package static let byteLimit = 1 << 20

    package var registries: [Registry] = []
    /// The other registries that the node serves. They are public and do not affect how names resolve, so only client
    /// settings use them.
    package var mirrored: [RegistryHost] = []
    /// The DNS names that precede hosted registries in image names, as in `hq.example:4890/site/app`.
    package var hosts: [RegistryHost] = []
    /// The registry for image names that specify none, or nil if there is no default.
    package var defaultRegistry: Default?
    /// Modules that the node or its parents host.
    package var modules: [ModulePattern] = []
    /// The patterns of `modules` below which nothing is published. Clients do not treat them as private.
    package var unpublishedModules: [ModulePattern] = []
    /// The other modules that are private on the node or its parents, such as those from Git.
    package var privateModules: [ModulePattern] = []
    /// Hashes of the names that the caller is not allowed to see, and of those of other cluster members.
    package var hashed: [HashedNames] = []
    /// False while the node has parents and none of them has sent it a complete table.
    package var isComplete = true

    package init() {}

    /// - Throws: if the data exceeds `byteLimit` or is not a valid table.
    package init(parsing bytes: [UInt8]) throws {
        guard bytes.count <= Self.byteLimit else { throw WireError.malformed("name table larger than 1 MiB") }
        self = try JSONDecoder().decode(NameTable.self, from: Data(bytes))
    }

    package var encoded: [UInt8] { RegistryJSON.encode(self) }

    /// Whether the node has parents, and neither they nor former parents have sent any names.
    package var isUnknown: Bool { !isComplete && registries.isEmpty && mirrored.isEmpty && hosts.isEmpty }
}

extension NameTable: Codable {
    private struct Wire: Codable {
        struct Rewrite: Codable {
            var from: String
            var to: String
        }

        struct Entry: Codable {
            var name: String
            var aliases: [String]
            var rewrites: [[Rewrite]]
            var library: Bool
            var `private`: Bool
            var hosted: Bool?
        }

        var version: Int
        var complete: Bool
        /// An empty string means that the name is hidden.
        var `default`: String?
        var registries: [Entry]
        var modules: [String]
        var hashed: [HashedNames]
        var hosts: [String]?
        var mirrored: [String]?
        var `private`: [String]?
        var unpublished: [String]?
    }

    private static let version = 1
    private static let listLimit = 1024
    private static let textLimit = 1024

    package init(from decoder: any Decoder) throws {
        let wire = try Wire(from: decoder)
        guard wire.version == Self.version else {
            throw WireError.malformed("unsupported name table version \(wire.version)")
        }
        func bounded<Item>(_ list: [Item], _ limit: Int = NameTable.listLimit) throws -> [Item] {
            guard list.count <= limit else {
                throw WireError.malformed(
                    "another node's list of served registries and modules is too long (\(list.count) entries)"
                )
            }
            return list
        }
        func text(_ text: String) throws -> String {
            guard text.utf8.count <= Self.textLimit else {
                throw WireError.malformed(
                    "another node's list of served registries and modules has a pattern longer than 1 KiB")
            }
            return text
        }
        func glob(_ pattern: String) throws -> ModulePattern {
            guard !pattern.hasPrefix("re:") else { throw WireError.malformed("pattern is not a glob") }
            return try ModulePattern(try text(pattern))
        }
        self.init()
        isComplete = wire.complete
        defaultRegistry = try wire.default.map { $0.isEmpty ? .hidden : .registry(try RegistryHost($0)) }
        for entry in try bounded(wire.registries) {
            var stages: [[RepositoryRewrite]] = []
            for rules in try bounded(entry.rewrites, RewriteChain.stageLimit) {
                stages.append(
                    try bounded(rules).map { RepositoryRewrite(from: try text($0.from), to: try text($0.to)) }
                )
            }
            registries.append(
                Registry(
                    host: try RegistryHost(entry.name),
                    aliases: try bounded(entry.aliases).map { try RegistryHost($0) },
                    rewrites: RewriteChain(stages), addsLibrary: entry.library, isPrivate: entry.private))
            registries[registries.count - 1].isHosted = entry.hosted ?? false
        }
        hosts = try bounded(wire.hosts ?? []).map { try RegistryHost($0) }.filter { !$0.isShort }
        mirrored = try bounded(wire.mirrored ?? []).map { try RegistryHost($0) }
        modules = try bounded(wire.modules).map(glob)
        privateModules = try bounded(wire.private ?? []).map(glob)
        unpublishedModules = try bounded(wire.unpublished ?? []).map(glob).filter(modules.contains)
        hashed = try bounded(wire.hashed, 64)
    }

    package func encode(to encoder: any Encoder) throws {
        let entries = registries.map { registry in
            Wire.Entry(
                name: registry.host.text, aliases: registry.aliases.map(\.text),
                rewrites: registry.rewrites.stages.map { $0.map { Wire.Rewrite(from: $0.from, to: $0.to) } },
                library: registry.addsLibrary, private: registry.isPrivate,
                hosted: registry.isHosted ? true : nil)
        }
        let name: String? =
            switch defaultRegistry {
            case .registry(let host): host.text
            case .hidden: ""
            case nil: nil
            }
        try Wire(
            version: Self.version, complete: isComplete, default: name, registries: entries,
            modules: modules.map(\.text), hashed: hashed, hosts: hosts.isEmpty ? nil : hosts.map(\.text),
            mirrored: mirrored.isEmpty ? nil : mirrored.map(\.text),
            private: privateModules.isEmpty ? nil : privateModules.map(\.text),
            unpublished: unpublishedModules.isEmpty ? nil : unpublishedModules.map(\.text)
        ).encode(to: encoder)
    }
}
