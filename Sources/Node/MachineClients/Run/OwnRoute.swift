import NodeConfig
import ProxyFront
import Support
import Upstream

/// One way in which a client that uses the node reaches a source without it.
struct OwnRoute: Sendable {
    let client: MachineClient
    let source: String
    /// The API of a registry or a mirror, or a module proxy.
    let url: UpstreamURL
    let proxy: OutboundProxy?
    /// The client's own CAs, as PEM.
    let authorities: String
    /// The node's setting for a server that is not the source's own.
    let mirrorSetting: String?

    /// Returns the routes of the clients, in the order in which each tries them. Blocks.
    static func all(of clients: [RoutePlan.Client], on machine: Machine) -> [OwnRoute] {
        var routes: [OwnRoute] = []
        for client in clients {
            let proxies = SystemProxies(client.variables, exceptions: []).proxies
            func add(_ source: String, at text: String, files: [String] = [], mirrorSetting: String?) {
                guard let url = try? UpstreamURL(parsing: text) else { return }
                let authorities = client.authorities + files.flatMap(machine.certificates)
                routes.append(
                    OwnRoute(
                        client: client.kind, source: source, url: url,
                        proxy: proxies.first { $0.serves(url.origin) }, authorities: authorities.joined(),
                        mirrorSetting: mirrorSetting))
            }
            for route in client.registries where machine.routes.obstacle(for: client.kind, on: route) == nil {
                let name = route.registry.text
                for server in route.sources {
                    let api = server == name ? "\(RegistryRoute(to: route.registry).firstServer)v2" : server
                    let mirror = RouteDecision.setting(for: route) ?? "registry.containerd_hosts"
                    let setting = server == name ? nil : mirror
                    add(name, at: api + "/", files: route.authorityFiles, mirrorSetting: setting)
                }
            }
            guard let modules = client.modules, machine.routes.obstacle(on: modules) == nil else { continue }
            for proxy in modules.proxies {
                let setting = "go.upstreams = \(StringLiteral.quoted(proxy.url))"
                let isStandard = proxy.url == ModuleRoute.standardProxy
                add(UpstreamReach.modules, at: proxy.url + "/", mirrorSetting: isStandard ? nil : setting)
            }
        }
        return routes
    }

    /// Says how the client reaches the source, and what gives the node the same way.
    func advice(isThroughParent: Bool) -> String {
        let server = mirrorSetting == nil ? "there" : "to \(url.origin)"
        let way =
            "\(client.rawValue) gets \(server) \(proxy.map { "through the proxy \($0.origin)" } ?? "directly")"
        guard !isThroughParent else {
            return "\(way), but this node uses its parent, so run edgenode doctor here and on that node"
        }
        var settings = [mirrorSetting].compactMap(\.self)
        if let proxy { settings.append("upstream.proxy = \"\(proxy.origin)\"") }
        if proxy?.credential != nil {
            settings.append("upstream.proxy_user and upstream.proxy_password_file")
        }
        if !authorities.isEmpty { settings.append("upstream.ca_files to the client's CAs") }
        guard settings.isEmpty else { return "\(way), so set \(settings.joined(separator: " and "))" }
        return
            "\(way), so remove the node's proxy or its own URL for that upstream, or let it through the firewall"
    }
}
