/// The information that clients need about a node besides its address. The node serves it to machines that do
/// not have its configuration.
package struct ClientSetupInfo: Codable, Sendable, Equatable {
    /// A registry name under which images are pulled, and the server that clients fall back to if the node
    /// fails.
    package struct Registry: Codable, Sendable, Equatable {
        package var name: String
        package var server: String

        package init(name: String, server: String) {
            self.name = name
            self.server = server
        }
    }

    package struct SumDB: Codable, Sendable, Equatable {
        package var name: String
        /// The verifier key.
        package var key: String

        package init(name: String, key: String) {
            self.name = name
            self.key = key
        }
    }

    /// The facts about an enrolled site.
    package struct Site: Codable, Sendable, Equatable {
        /// The addresses of the site's other nodes.
        package var peers: [String]
        /// The registry names that the nodes' certificates cover.
        package var registryHosts: [String]
        /// The ports on which the node serves clients.
        package var ports: [Int]
        /// Those of the ports that are open on 127.0.0.1.
        package var loopbackPorts: [Int]?
        /// Whether the node has the key of the site's CA, and so can reissue it for any name.
        package var sharesAuthority: Bool?

        package init(
            peers: [String], registryHosts: [String], ports: [Int], loopbackPorts: [Int]? = nil,
            sharesAuthority: Bool? = nil
        ) {
            self.peers = peers
            self.registryHosts = registryHosts
            self.ports = ports
            self.loopbackPorts = loopbackPorts
            self.sharesAuthority = sharesAuthority
        }
    }

    package var registries: [Registry]
    /// The registry for image names that do not specify one.
    package var defaultRegistry: String?
    /// Patterns of modules that no public checksum database knows.
    package var privateModules: [String]
    package var sumDatabases: [SumDB]
    /// True if the node or a parent hosts images.
    package var hostsImages: Bool?
    /// The built-in CA that has issued the node's certificate, as PEM.
    package var authority: String?
    package var site: Site?
    /// The site's `RegistryAuthority`, as PEM. It must never be added to the system's CAs.
    package var registryAuthority: String?

    package init(
        registries: [Registry], defaultRegistry: String? = nil, privateModules: [String],
        sumDatabases: [SumDB], hostsImages: Bool? = nil, authority: String? = nil, site: Site? = nil,
        registryAuthority: String? = nil
    ) {
        self.registries = registries
        self.defaultRegistry = defaultRegistry
        self.privateModules = privateModules
        self.sumDatabases = sumDatabases
        self.hostsImages = hostsImages
        self.authority = authority
        self.site = site
        self.registryAuthority = registryAuthority
    }
}
