import FoundationEssentials
import Logging
import NIOPosix
import NodeConfig
import OCI
import ProxyFront
import Support
import Upstream

/// One request on each route that the clients take without the node. All start at once. Blocks.
struct RouteTrials {
    struct Route: Equatable, Sendable {
        let client: MachineClient
        let source: String
        /// The registry, the module proxy or a mirror.
        let server: UpstreamURL
        let isMirror: Bool
        let proxy: OutboundProxy?
        let authorities: [String]

        /// Says how the client reaches the source, and what gives the node the same way.
        func advice(isThroughParent: Bool) -> String {
            var ways: [String] = []
            var settings: [String] = []
            if isMirror {
                ways.append("at \(server)")
                settings.append(
                    source == UpstreamReach.modules
                        ? "go.upstreams = \"\(server)\""
                        : "url = \"\(server)\" in a [[registry.upstream]] with name = \"\(source)\"")
            }
            if let proxy {
                ways.append("through the proxy \(proxy.origin)")
                settings.append("upstream.proxy = \"\(proxy.origin)\"")
                if proxy.credential != nil {
                    settings.append("upstream.proxy_user and upstream.proxy_password_file")
                }
            }
            if !authorities.isEmpty {
                settings.append(
                    "upstream.ca_files = [\(authorities.map(StringLiteral.quoted).joined(separator: ", "))]")
            }
            let way =
                "\(client.rawValue) gets there \(ways.isEmpty ? "directly" : ways.joined(separator: " "))"
            if isThroughParent {
                return "\(way), but this node uses its parent, so run edgenode doctor here and there"
            }
            guard settings.isEmpty else { return "\(way), so set \(settings.joined(separator: " and "))" }
            return
                "\(way), so remove the node's proxy or its own URL for that upstream, or let it through the firewall"
        }
    }

    private var trials: [(route: Route, task: BlockingTask<Bool>)] = []
    private let deadline: ContinuousClock.Instant

    init(to sources: [String], on machine: Machine, within timeout: Duration) {
        var routes: [Route] = []
        for route in Self.routes(to: sources, on: machine) {
            let isNew = !routes.contains {
                ($0.source, $0.server, $0.proxy, $0.authorities) == (
                    route.source, route.server, route.proxy, route.authorities
                )
            }
            if isNew { routes.append(route) }
        }
        var clients: [(proxy: OutboundProxy?, client: HTTPUpstreamClient)] = []
        for route in routes {
            guard
                let client = clients.first(where: { $0.proxy == route.proxy })?.client
                    ?? Self.client(for: route.proxy)
            else { continue }
            clients.append((route.proxy, client))
            let tls = route.authorities.isEmpty ? nil : try? UpstreamTLS(caFiles: route.authorities)
            trials.append((route, BlockingTask { await Self.works(route, client, tls) }))
        }
        deadline = .now + timeout
        Task { [clients, deadline] in
            try? await Task.sleep(until: deadline)
            for (_, client) in clients { try? await client.shutdown() }
        }
    }

    func workingRoute(to source: String) -> Route? {
        trials.first { $0.route.source == source && (try? $0.task.result(until: deadline)?.get()) == true }?
            .route
    }

    private static func client(for proxy: OutboundProxy?) -> HTTPUpstreamClient? {
        var configuration = HTTPUpstreamClient.Configuration(redirects: RedirectPolicy(configured: []))
        configuration.proxies = proxy.map { [$0] } ?? []
        return try? HTTPUpstreamClient(
            configuration, group: MultiThreadedEventLoopGroup.singleton,
            logger: Logger(label: "clients") { _ in SwiftLogNoOpLogHandler() })
    }

    /// A firewall's or a proxy's refusal does not count as an answer of the server.
    private static func works(_ route: Route, _ client: HTTPUpstreamClient, _ tls: UpstreamTLS?) async -> Bool
    {
        let isRegistry = route.source != UpstreamReach.modules
        var request = UpstreamRequest(
            isRegistry ? route.server.appending("/v2/") : route.server, limit: 1 << 20)
        request.tls = tls
        request.isProbe = true
        do throws(UpstreamFailure) { try await client.get(request).body.cancel() } catch {
            guard case .refused(let refusal) = error else { return false }
            return isRegistry ? refusal.status == 401 : refusal.status < 500 && refusal.status != 403
        }
        return true
    }

    private static func routes(to sources: [String], on machine: Machine) -> [Route] {
        let shell = ShellProfiles(on: machine).variables.merging(ProcessInfo.processInfo.environment) { $1 }
        var routes: [Route] = []
        for client in machine.clients {
            var variables = shell
            if client == .docker {
                let own = try? ServiceEnvironment.read(
                    of: "docker.service", on: machine, ignoring: DockerProxySetup.environmentFile)
                let docker = DockerEnvironment(variables: own ?? [:], settings: machine.docker?.settings)
                variables = [
                    "HTTPS_PROXY": docker.httpsProxy, "HTTP_PROXY": docker.httpProxy,
                    "NO_PROXY": docker.noProxy,
                ]
            }
            let proxies = SystemProxies(variables, exceptions: []).proxies
            for source in sources where (source == UpstreamReach.modules) == (client == .go) {
                let host =
                    client == .go
                    ? "proxy.golang.org" : source == "docker.io" ? "registry-1.docker.io" : source
                guard let server = try? UpstreamURL(parsing: "https://\(host)") else { continue }
                let files =
                    (try? machine.files(in: "\(MachineClient.dockerHosts)/\(source)", suffix: ".crt")) ?? []
                routes.append(
                    Route(
                        client: client, source: source, server: server, isMirror: false,
                        proxy: proxies.first { $0.serves(server.origin) }, authorities: files))
            }
        }
        return routes
    }
}
