import NodeConfig
import OCI
import Support
import Upstream

/// Decides what a node takes from the routes of its machine's clients (docs/reference/machine-route.md). It is a pure value.
struct RoutePlan {
    /// The settings that root has given to one client.
    struct Client {
        let kind: MachineClient
        /// The proxy variables. They may contain a password.
        var variables: [String: String] = [:]
        /// Whether only the shell of `configure` has the proxy, so that the client has none on other networks.
        var isProxyTransient = false
        /// The CAs of `SSL_CERT_FILE` and `SSL_CERT_DIR` that the system lacks, each as PEM.
        var authorities: [String] = []
        /// The registries for which the client can use the node.
        var registries: [RegistryRoute] = []
        var modules: ModuleRoute?

        /// Returns a proxy variable in either spelling.
        fileprivate func value(of name: String) -> String? {
            [name, name.lowercased()].compactMap { variables[$0] }.first { !$0.isEmpty }
        }
    }

    /// The node's file. It is empty if the node takes nothing.
    private(set) var route = MachineRoute()
    private(set) var decision: RouteDecision
    private let clients: [Client]
    private var proxiedMirrors: Set<UpstreamOrigin> = []

    /// - Parameters:
    ///   - clients: in the order in which their settings count.
    ///   - certificates: returns the certificates in a file, each as PEM.
    init(_ clients: [Client], node: NodeRouting, hasPrivateModules: Bool, certificates: (String) -> [String])
    {
        self.clients = clients
        decision = RouteDecision(node: node, hasPrivateModules: hasPrivateModules)
        chooseProxy()
        notePlainProxies()
        guard node.audience.followsMachineRoute else { return }
        var seen: Set<RegistryHost> = []
        for registry in clients.flatMap(\.registries).map(\.registry) where seen.insert(registry).inserted {
            if node.audience == .machine {
                adoptMirrors(of: registry)
            } else {
                adoptSitesMirrors(of: registry)
            }
            adoptAuthorities(of: registry, certificates)
        }
        adoptModuleProxies()
        addModuleExceptions()
        route.authorities = Set(clients.flatMap(\.authorities)).sorted().joined()
    }

    /// Keeps the proxy and the common CAs of the node's present route, while a client's cannot be read.
    mutating func keepProxy(of present: MachineRoute) {
        guard decision.node.audience.followsMachineRoute else { return }
        route.proxy = present.proxy
        route.withoutProxy = present.withoutProxy
        route.directMirrors = present.directMirrors
        route.authorities = present.authorities
    }

    /// The clients that must pull a registry, or modules, without the node.
    var bypassingClients: [MachineClient] {
        clients.filter { client in
            client.registries.contains { decision.obstacle(for: client.kind, on: $0) != nil }
                || client.modules.map { !$0.proxies.isEmpty && decision.obstacle(on: $0) != nil } == true
        }.map(\.kind)
    }

    // MARK: registries

    private func routes(to registry: RegistryHost) -> [(client: MachineClient, route: RegistryRoute)] {
        clients.flatMap { client in
            client.registries.filter { $0.registry == registry }.map { (client.kind, $0) }
        }
    }

    /// If the clients disagree, docker decides, because containerd and often skopeo are installed beside it unused. Without
    /// docker, a mirror shows which client is in use.
    private mutating func adoptMirrors(of registry: RegistryHost) {
        guard decision.node.sources.registries[registry.text] == nil else { return }
        let usable = routes(to: registry).filter {
            $0.route.limitation == nil && decision.proxyConflicts[$0.client] == nil
                && decision.plainProxyObstacle(for: $0.client, to: $0.route.mirrorOrigins) == nil
        }
        guard
            let chosen = usable.first(where: { $0.client == .docker })
                ?? usable.first(where: { !$0.route.isDirect }),
            !chosen.route.isDirect
        else { return }
        route.registries[registry.text] = chosen.route.servers
        addDirect(chosen.route.mirrorOrigins, of: chosen.client)
        decision.registries[registry.text] = .init(client: chosen.client, sources: chosen.route.sources)
    }

    /// While its site is down, a client node asks the servers that the site shares with a client, and no others.
    private mutating func adoptSitesMirrors(of registry: RegistryHost) {
        let shared = routes(to: registry).first {
            !$0.route.isDirect && decision.obstacle(for: $0.client, on: $0.route) == nil
        }
        guard let shared, let count = decision.node.sources.registries[registry.text]?.count else { return }
        var servers = shared.route.servers
        if servers.mirrors.indices.contains(count - 1) {
            servers.server = servers.mirrors[count - 1]
            servers.mirrors = Array(servers.mirrors.prefix(count - 1))
        }
        route.registries[registry.text] = servers
        addDirect(shared.route.mirrorOrigins, of: shared.client)
    }

    private mutating func adoptAuthorities(of registry: RegistryHost, _ certificates: (String) -> [String]) {
        let served = routes(to: registry).filter { decision.obstacle(for: $0.client, on: $0.route) == nil }
        let found = Set(served.flatMap(\.route.authorityFiles).flatMap(certificates))
        guard !found.isEmpty else { return }
        route.registries[registry.text, default: .init()].authorities = found.sorted().joined()
    }

    // MARK: modules

    private mutating func adoptModuleProxies() {
        guard let modules = clients.lazy.compactMap(\.modules).first, !modules.proxies.isEmpty,
            modules.setting != ModuleRoute.standardProxy, modules.isPublic || !modules.hasLogin,
            decision.proxyConflicts[.go] == nil,
            decision.plainProxyObstacle(for: .go, to: modules.followed.map(\.origin)) == nil
        else { return }
        if decision.node.audience == .machineAtSite {
            if decision.obstacle(on: modules) == nil { route.moduleProxies = modules.setting }
        } else if decision.node.sources.modules == nil {
            // The users without that proxy would lose the node, and name its private modules to public servers.
            guard modules.isPublic || !decision.hasPrivateModules else { return }
            route.moduleProxies = modules.setting
            decision.moduleProxies = modules.setting
        }
        guard route.moduleProxies != nil else { return }
        addDirect(modules.followed.filter { !$0.isPublic }.map(\.origin), of: .go)
    }

    // MARK: the HTTP proxy

    /// Another client's proxy may not reach a company's mirror, and the node would then take the name from the next server.
    private mutating func addDirect(_ mirrors: [UpstreamOrigin], of kind: MachineClient) {
        let variables = clients.first { $0.kind == kind }?.variables ?? [:]
        let proxies = SystemProxies(variables, exceptions: []).proxies
        let direct = mirrors.filter { mirror in !proxies.contains { $0.serves(mirror) } }
        // A server that has both images and modules is reached as the first client reaches it.
        proxiedMirrors.formUnion(Set(mirrors).subtracting(direct))
        let added = direct.filter { !proxiedMirrors.contains($0) }.map(\.description)
        route.directMirrors = Set(route.directMirrors + added).sorted()
    }

    /// The node's proxy has the first client's exceptions. Those of go apply only to the servers of modules.
    private mutating func addModuleExceptions() {
        guard let proxy = route.proxy?.proxy(), let go = clients.first(where: { $0.kind == .go }),
            SavedProxy(ofClient: go.variables) != nil, decision.proxyConflicts[.go] == nil
        else { return }
        let list = decision.node.sources.modules?.joined(separator: ",") ?? route.moduleProxies
        let servers = ModuleRoute(list ?? ModuleRoute.standardProxy).proxies.map(\.origin)
        let database = UpstreamOrigin(scheme: .https, host: "sum.golang.org")
        addDirect((servers + [database]).filter(proxy.serves), of: .go)
    }

    /// The node takes an `HTTP_PROXY` only together with an `HTTPS_PROXY`, and only the first.
    private mutating func notePlainProxies() {
        guard !decision.node.hasProxy, !decision.node.hasParent else { return }
        let taken = route.proxy?.proxies().first { $0.schemes.contains(.http) }
        for client in clients {
            let proxies = SystemProxies(client.variables, exceptions: []).proxies
            guard let own = proxies.first(where: { $0.schemes.contains(.http) }), own.origin != taken?.origin
            else { continue }
            let remedy =
                decision.node.audience == .machine
                ? "; give all clients that proxy as both HTTP_PROXY and HTTPS_PROXY"
                : decision.remedy("upstream.proxy = \(StringLiteral.quoted(own.origin.description))")
            decision.plainProxyConflicts[client.kind] = .init(
                reason: "it reaches its mirror through the proxy \(own.origin), which the node does not use"
                    + remedy,
                exceptions: client.value(of: "NO_PROXY") ?? "")
        }
    }

    /// A client without a proxy conflicts with none, because a proxy changes no content.
    private mutating func chooseProxy() {
        let node = decision.node
        guard !node.hasProxy else { return }
        var bound: [MachineClient] = []
        for client in clients {
            guard client.value(of: "HTTPS_PROXY") != nil else { continue }
            let proxy = SavedProxy(ofClient: client.variables)
            // A client node needs a proxy only while its site is down, which is not worth a password.
            if node.audience == .machineAtSite, proxy?.hasLogin == true { continue }
            if let proxy, node.audience.followsMachineRoute, (route.proxy ?? proxy).origin == proxy.origin {
                var merged = route.proxy ?? proxy
                merged.merge(proxy)
                route.proxy = merged
                if !client.isProxyTransient { bound.append(client.kind) }
            } else if !node.hasParent {
                decision.proxyConflicts[client.kind] = .init(
                    reason: conflict(with: proxy), exceptions: client.value(of: "NO_PROXY") ?? "")
            }
        }
        // The node goes around the proxy only for the clients whose lasting settings would let them do the same.
        guard route.proxy != nil, !bound.contains(.go) else { return }
        route.withoutProxy = bound.isEmpty ? .everything : .modules
    }

    private func conflict(with proxy: SavedProxy?) -> String {
        guard let proxy else { return "its HTTPS_PROXY is not an HTTP proxy, which the node would need" }
        if let adopted = route.proxy {
            return
                "it has the proxy \(proxy.origin), and the node uses \(adopted.origin); give all clients the same proxy"
        }
        let login =
            !proxy.hasLogin
            ? "" : " (with upstream.proxy_user and upstream.proxy_password_file)"
        return "it has the proxy \(proxy.origin), and \(decision.audienceText)"
            + decision.remedy("upstream.proxy = \(StringLiteral.quoted(proxy.origin))") + login
    }
}
