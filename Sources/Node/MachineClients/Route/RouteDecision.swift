import NodeConfig
import OCI
import Support
import Upstream

/// The sources that a node has once it follows its machine's route, and so which clients may use it. It contains no secret,
/// because the users' processes get it.
struct RouteDecision: Codable, Equatable {
    struct Adoption: Codable, Equatable {
        let client: MachineClient
        let sources: [String]
    }

    /// A client's HTTP proxy that the node does not use.
    struct ProxyConflict: Codable, Equatable {
        let reason: String
        /// As in NO_PROXY.
        let exceptions: String
    }

    private static let placeOfSetting = "put this line into a new file in /etc/edgenode/conf.d:"

    var node = NodeRouting()
    /// Whether the node has modules that a client gets nowhere else.
    var hasPrivateModules = false
    /// The registries for which the node has taken a client's mirrors.
    var registries: [String: Adoption] = [:]
    /// The `GOPROXY` that the node has taken.
    var moduleProxies: String?
    var proxyConflicts: [MachineClient: ProxyConflict] = [:]
    /// The same for `HTTP_PROXY`, which applies to mirrors without TLS.
    var plainProxyConflicts: [MachineClient: ProxyConflict] = [:]
    /// True on a machine that an earlier release has configured, whose clients stay as they are until `configure` runs.
    var keepsClients = false

    /// Returns why a client must pull a registry without the node. The text continues a sentence that begins with "because".
    func obstacle(for client: MachineClient, on route: RegistryRoute) -> String? {
        guard !keepsClients, node.hostedNames?.contains(route.registry.text) != true else { return nil }
        if let reason = plainProxyObstacle(for: client, to: route.mirrorOrigins) { return reason }
        return sourceObstacle(on: route) ?? proxyObstacle(for: client, to: route.firstServer.origin)
    }

    /// The same for a user's go.
    func obstacle(on route: ModuleRoute) -> String? {
        guard let first = route.proxies.first, route.isPublic || !keepsClients else {
            return
                "it keeps its own GOPROXY; to use the node, remove that setting (go env -u GOPROXY) and run this again"
        }
        guard !keepsClients else { return nil }
        if let reason = plainProxyObstacle(for: .go, to: route.followed.map(\.origin)) { return reason }
        if let reason = sourceObstacle(on: route, first: first) { return reason }
        return hasPrivateModules ? nil : proxyObstacle(for: .go, to: first.origin)
    }

    /// The module proxy that the node asks first, unless that is the default.
    var firstModuleProxy: String? { nodeModules?.proxies.first?.url }

    // MARK: registries

    private func sourceObstacle(on route: RegistryRoute) -> String? {
        let name = route.registry.text
        let adoption = registries[name]
        if route.isDirect {
            return adoption.map {
                "\($0.client.rawValue) has the mirror \(Self.text(of: $0.sources)), which the node now uses; give both the same mirror"
            }
        }
        let own = Self.text(of: route.sources)
        // The client goes on to its own servers after any failure of the node, so the node's may end early.
        let configured = node.sources.registries[name] ?? []
        if !configured.isEmpty, configured != [name], route.sources.starts(with: configured) { return nil }
        if let limitation = route.limitation { return limitation }
        if let adoption, route.sources.starts(with: adoption.sources) {
            return nil
        }
        if let adoption {
            return "it has the mirror \(own), and the node uses that of \(adoption.client.rawValue), "
                + "\(Self.text(of: adoption.sources)); give both the same mirror"
        }
        let start = "it has the mirror \(own), and "
        if node.audience == .machine, configured.isEmpty {
            return start
                + "the node uses the registry itself, as another client does; give all clients the same mirror"
        }
        if node.audience != .machineAtSite, !configured.isEmpty {
            return start
                + "the node's own settings choose \(Self.text(of: configured)); make the mirror the url of its "
                + "[[registry.upstream]], or remove the client's mirror"
        }
        let rollouts =
            node.audience == .machineAtSite || node.hasParent
            ? "; to get the images of rollouts, remove the client's mirror" : ""
        return start + audienceText + rollouts + (Self.setting(for: route).map(remedy) ?? "")
    }

    /// Nil if a `[[registry.upstream]]` cannot have the mirror's path.
    static func setting(for route: RegistryRoute) -> String? {
        let url = "\(route.firstServer)"
        guard !route.servers.apiRoots.contains(url) else { return nil }
        var keys = [
            "name = \(StringLiteral.quoted(route.registry.text))",
            "url = \(StringLiteral.quoted(url.trimmed { $0 == "/" }))", "pass_credentials = false",
        ]
        if !route.authorityFiles.isEmpty {
            keys.append(
                "ca_files = [\(route.authorityFiles.map(StringLiteral.quoted).joined(separator: ", "))]")
        }
        return "registry.upstream = [{ \(keys.joined(separator: ", ")) }]"
    }

    private static func text(of sources: [String]) -> String {
        let first = sources.first ?? ""
        return TerminalText.line(first.hasSuffix("/v2") ? String(first.dropLast("/v2".count)) : first)
    }

    // MARK: modules

    private var nodeModules: ModuleRoute? {
        (node.sources.modules?.joined(separator: ",") ?? moduleProxies).map { ModuleRoute($0) }
    }

    private func sourceObstacle(on route: ModuleRoute, first: ModuleRoute.Proxy) -> String? {
        let source = nodeModules ?? ModuleRoute(ModuleRoute.standardProxy)
        let isAdopted = moduleProxies != nil && node.sources.modules == nil
        let isSame =
            !source.proxies.isEmpty && route.proxies.map(\.url).starts(with: source.proxies.map(\.url))
        if route.isPublic {
            // The public proxies have the same content, but a machine may reach only the one that its user has chosen.
            let acceptsAny = first.isStandard || node.hasParent || hasPrivateModules
            if source.proxies.first?.url == first.url || acceptsAny && (source.isPublic || !isAdopted) {
                return nil
            }
        } else if route.hasLogin {
            return "it has a login for its own GOPROXY, \(first.url), which the node would not send"
        } else if isSame {
            guard route.hasUncheckedModules, !isAdopted else { return nil }
            return
                "the node could look up modules in the checksum database that its GONOSUMDB or GOSUMDB keeps from there; add them to go.private, and let no profile compute these variables"
        }
        let start = "it keeps its own GOPROXY, \(first.url), and "
        guard node.audience != .machine, node.sources.modules == nil else {
            let other = TerminalText.line(source.proxies.first?.url ?? "no proxy")
            return start + "the node uses \(other); give both the same one, and run this again"
        }
        return start + audienceText + remedy("go.upstreams = \(StringLiteral.quoted(route.setting))")
    }

    // MARK: proxies and remedies

    private func proxyObstacle(for client: MachineClient, to origin: UpstreamOrigin) -> String? {
        guard let conflict = proxyConflicts[client], !origin.isLoopback,
            !ProxyExceptions([conflict.exceptions]).contains(origin)
        else { return nil }
        return conflict.reason
    }

    /// Returns why the node cannot reach one of a client's servers without TLS as the client does.
    func plainProxyObstacle(for client: MachineClient, to origins: [UpstreamOrigin]) -> String? {
        guard let conflict = plainProxyConflicts[client] else { return nil }
        let exceptions = ProxyExceptions([conflict.exceptions])
        let isProxied = origins.contains { $0.scheme == .http && !$0.isLoopback && !exceptions.contains($0) }
        return isProxied ? conflict.reason : nil
    }

    /// Why the node does not take a setting from its machine.
    var audienceText: String {
        switch node.audience {
        case .machine: "the node has settings of its own"
        case .machineAtSite: "the site's nodes use another source"
        case .machineBehindParent: "the node fetches through its parent"
        case .network: "the node serves other machines too"
        case .peers: "the node shares its content with other nodes"
        }
    }

    func remedy(_ setting: String) -> String {
        let isOfSite = node.audience == .machineAtSite || node.audience == .peers
        let place = isOfSite ? "on each of the site's nodes, " : ""
        return "; to use it for all clients, \(place)\(Self.placeOfSetting) \(setting)"
    }
}
