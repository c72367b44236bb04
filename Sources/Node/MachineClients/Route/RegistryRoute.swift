import NodeConfig
import OCI
import Upstream

/// The servers from which one client pulls a registry's images without edgenode.
struct RegistryRoute: Equatable {
    /// The form in which the records keep a route.
    struct Record: Codable, Equatable, Sendable {
        let registry: String
        /// Nil for the registry's own server.
        let servers: MachineRoute.Registry?
        let authorityFiles: [String]
        let limitation: String?
    }

    let registry: RegistryHost
    private(set) var servers = MachineRoute.Registry()
    private(set) var authorityFiles: [String] = []
    /// Why a node cannot pull as the client does. Continues a sentence that begins with "because".
    var limitation: String?

    /// The route to the registry's own server.
    init(to registry: RegistryHost) { self.registry = registry }

    /// - Parameters:
    ///   - hosts: a `hosts.toml` with the client's settings.
    ///   - directory: the base of its relative paths.
    ///   - isNode: whether a server is this machine's node.
    init(
        to registry: RegistryHost, hosts: TOMLNode, in directory: String = "",
        isNode: (UpstreamOrigin) -> Bool
    ) {
        self.registry = registry
        let file = HostsFile(hosts, isNode: isNode)
        servers = MachineRoute.Registry(file.entry)
        authorityFiles = file.entry.caFiles.map { $0.hasPrefix("/") ? $0 : "\(directory)/\($0)" }
        limitation = file.omissions.lazy.compactMap { Self.limitation($0, of: registry) }.first
        guard sources != [registry.text], case .table(var server) = hosts.value else { return }
        // If the node cannot log in at the registry's own server, the client goes there itself.
        if sources.last == registry.text { server = server.filter { $0.key == "capabilities" } }
        if limitation == nil, !HostsFile.isPlain(server) {
            limitation = "its server for that registry has the key client, header or capabilities"
        }
    }

    init?(_ record: Record) {
        guard let registry = try? RegistryHost(record.registry) else { return nil }
        self.registry = registry
        servers = record.servers ?? MachineRoute.Registry()
        authorityFiles = record.authorityFiles
        limitation = record.limitation
    }

    var record: Record {
        Record(
            registry: registry.text, servers: servers == MachineRoute.Registry() ? nil : servers,
            authorityFiles: authorityFiles, limitation: limitation)
    }

    /// See `MachineRoute.Registry.sources`.
    var sources: [String] { servers.sources(of: registry) }

    /// Whether the client has no mirror and no other server.
    var isDirect: Bool { sources == [registry.text] && limitation == nil }

    /// The server that the client asks first.
    var firstServer: UpstreamURL {
        let standard = registry == .dockerHub ? "https://registry-1.docker.io" : "https://\(registry)"
        let text = servers.mirrors.first ?? servers.server ?? standard
        return (try? UpstreamURL(parsing: text)) ?? registry.standardURL
    }

    /// All servers but the registry's own.
    var mirrorOrigins: [UpstreamOrigin] { sources.compactMap { try? UpstreamURL(parsing: $0).origin } }

    /// A mirror may answer the node with 404 where it serves the client, and the node would then ask the next server.
    /// - Parameter logins: the hosts for which the client has a login.
    mutating func note(logins: [String]) {
        let hosts = mirrorOrigins.map(\.authority)
        guard limitation == nil, let host = hosts.first(where: logins.contains) else { return }
        limitation = "it has a login for its mirror \(host), which the node would not send"
    }

    private static func limitation(_ omission: HostsFile.Omission, of registry: RegistryHost) -> String? {
        switch omission {
        case .invalidURL: "the URL of its mirror is invalid or contains a login"
        case .mirror(let origin) where origin.authority != registry.text:
            "its mirror \(origin) needs a client certificate or a header, or serves only some requests"
        case .skipVerify(let origin) where origin.authority != registry.text:
            "it does not verify the certificate of its mirror \(origin), and the node would; give it the mirror's CA instead"
        case .mirror, .skipVerify: nil
        }
    }
}
