import NodeConfig
import NodeTrust
import OCI
import Routing
import Support
import Upstream

/// The names that a machine's clients get from the node, and the content of `setup.json`
/// (Sources/Node/state-formats.md). The node's user writes that file and root reads it, so every value that
/// reaches a client's file is a validated name that can neither leave a directory nor end a string.
package struct SetupFacts: Codable, Equatable, Sendable {
    package static let fileName = "setup.json"
    private static let nameLimit = 256

    private enum CodingKeys: String, CodingKey {
        case registryNames = "registries"
        case isHubDefault = "hub_is_default"
        case rolloutRegistries = "rollout_registries"
        case nodePort = "node_port"
        case privateModules = "private_modules"
        case otherPrivateModules = "other_private_modules"
        case routing
    }

    private var registryNames: [String]
    /// Whether the node takes a name without a registry for one on Docker Hub, as dockerd expects of a mirror.
    package let isHubDefault: Bool
    /// Patterns for `GONOSUMDB`.
    package private(set) var privateModules: [String]
    /// The other patterns of private modules, such as regular expressions. They only keep names from public proxies.
    private var otherPrivateModules: [String]?

    /// The port on which the node serves plain HTTP at 127.0.0.1.
    private var nodePort: UInt16?
    /// The registries of the active rollouts, which only the running node knows. They only select among `registries`.
    var rolloutRegistries: [String]?
    /// Nil if the node runs release 0.6.0. Its texts are only compared and shown.
    var routing: NodeRouting?

    init() {
        registryNames = []
        isHubDefault = false
        privateModules = []
    }

    package init(_ info: ClientSetupInfo, of configuration: NodeConfiguration) {
        let listener = configuration.node.listen.first {
            ["127.0.0.1", "0.0.0.0", "::"].contains($0.host) && $0.port != 0
        }
        nodePort = configuration.refusesHTTP ? nil : listener.map { UInt16($0.port) }
        registryNames = info.registries.map(\.name)
        isHubDefault = info.defaultRegistry == RegistryHost.dockerHub.text
        privateModules = info.privateModules
        routing = NodeRouting(configuration)
        removeUnusableNames()
        let others = Self.distinct(info.privateModules.filter { !privateModules.contains($0) })
        let fits = others.count < Self.nameLimit && others.allSatisfy { $0.utf8.count <= 255 }
        if !others.isEmpty { otherPrivateModules = fits ? others : ["*"] }
    }

    /// The patterns of all modules whose names no public server may see.
    var confidentialModules: [String] { privateModules + (otherPrivateModules ?? []) }

    package var registries: [RegistryHost] { registryNames.compactMap { try? RegistryHost($0) } }

    /// Nil if the node serves no plain HTTP on loopback.
    package var nodeAddress: UpstreamOrigin? {
        nodePort.map { UpstreamOrigin(scheme: .http, host: "127.0.0.1", port: Int($0)) }
    }

    /// Reads the node's file, and returns nil if there is none. Blocks.
    package static func read(from dataDirectory: String) throws(SettingsError) -> SetupFacts? {
        let path = "\(dataDirectory)/\(fileName)"
        guard let bytes = try MachineRoot.readRegularFile(path, named: path, limit: 256 << 10) else {
            return nil
        }
        guard let facts = try? JSONCoding.decode(SetupFacts.self, from: bytes) else {
            throw SettingsError(path, "is not a list of registries and modules")
        }
        var usable = facts
        usable.removeUnusableNames()
        guard usable == facts else { throw SettingsError(path, "has an invalid or repeated name") }
        return facts
    }

    private mutating func removeUnusableNames() {
        registryNames = Self.distinct(registryNames.filter(Self.isRegistry))
        privateModules = Self.distinct(privateModules.filter(Self.isModulePattern))
    }

    private static func distinct(_ names: [String]) -> [String] {
        var seen: Set<String> = []
        return Array(names.filter { seen.insert($0).inserted }.prefix(nameLimit))
    }

    /// A registry on loopback is another one on each machine, and few clients accept an IPv6 address.
    private static func isRegistry(_ name: String) -> Bool {
        guard let host = try? RegistryHost(name), host.text.utf8.elementsEqual(name.utf8), !host.isShort,
            !name.hasPrefix("["), let url = try? UpstreamURL(parsing: "https://\(name)")
        else { return false }
        return !url.origin.isLoopback
    }

    /// A pattern turns off go's checksum database, so its host must be literal or have the form `*.corp.example`.
    private static func isModulePattern(_ pattern: String) -> Bool {
        let isPlain = pattern.utf8.allSatisfy { ASCII.isAlphanumeric($0) || "._-~/*?[]^+".utf8.contains($0) }
        guard isPlain, pattern.utf8.count <= 255 else { return false }
        let host = pattern.prefix { $0 != "/" }
        guard host.hasPrefix("*.") else { return (try? RegistryHost(host)) != nil }
        let domain = host.dropFirst(2)
        return domain.contains(".") && (try? RegistryHost(domain)) != nil
    }
}
