import Logging
import NIOPosix
import ProxyFront
import Support
import Upstream

/// One request on each of the clients' own routes. All start at once. Blocks.
struct RouteTrials {
    private var trials: [(route: OwnRoute, task: BlockingTask<Bool>)] = []
    private let deadline: ContinuousClock.Instant

    init(_ routes: [OwnRoute], within timeout: Duration) {
        var clients: [(proxy: OutboundProxy?, client: HTTPUpstreamClient)] = []
        for route in routes {
            let same = trials.first {
                ($0.route.url, $0.route.proxy, $0.route.authorities) == (
                    route.url, route.proxy, route.authorities
                )
            }
            if let same {
                trials.append((route, same.task))
                continue
            }
            if !clients.contains(where: { $0.proxy == route.proxy }),
                let client = Self.client(for: route.proxy)
            {
                clients.append((route.proxy, client))
            }
            guard let client = clients.first(where: { $0.proxy == route.proxy })?.client else { continue }
            let tls =
                route.authorities.isEmpty
                ? nil : try? UpstreamTLS(caFiles: [], authorities: route.authorities)
            trials.append((route, BlockingTask { await Self.works(route, client, tls) }))
        }
        deadline = .now + timeout
        Task { [clients, deadline] in
            try? await Task.sleep(until: deadline)
            for (_, client) in clients { try? await client.shutdown() }
        }
    }

    func workingRoute(to source: String) -> OwnRoute? {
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

    private static func works(_ route: OwnRoute, _ client: HTTPUpstreamClient, _ tls: UpstreamTLS?) async
        -> Bool
    {
        let transport = ProbeTransport(client, for: route.source)
        return (try? await transport.probe(Upstream(base: route.url, tls: tls))) != nil
    }
}
