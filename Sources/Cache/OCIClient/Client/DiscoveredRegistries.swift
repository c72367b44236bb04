import Logging
import OCI
import Routing
import Support
import Synchronization
import Upstream

/// Decides which unlisted registries the node contacts directly under `registry.containerd_hosts`.
final class DiscoveredRegistries: Sendable {
    private struct Route {
        /// Nil if the registry is left to the parents, or is not allowed.
        var direct: RegistryConnection?
        var nextCheck: ContinuousClock.Instant
        /// Requests wait for the first check only, and only until this deadline.
        let deadline = ContinuousClock.now + .seconds(3)
        let firstCheck = OneShot<Bool>()
    }

    /// Routes are never evicted, so this also bounds the metric series of their endpoints.
    private static let limit = 256
    private static let checkInterval = Duration.seconds(60)
    private static let retryInterval = Duration.seconds(2)

    private let routes = Mutex<[RegistryHost: Route]>([:])
    private let connect: @Sendable (RegistryUpstream) -> RegistryConnection?
    private let resolver: any HostResolver
    private let logger: Logger

    init(
        resolver: any HostResolver, logger: Logger,
        connect: @escaping @Sendable (RegistryUpstream) -> RegistryConnection?
    ) {
        (self.resolver, self.logger, self.connect) = (resolver, logger, connect)
    }

    var connections: [RegistryConnection] { routes.withLock { $0.values.compactMap(\.direct) } }

    func connection(_ host: RegistryHost) -> RegistryConnection? { routes.withLock { $0[host]?.direct } }

    func contains(_ host: RegistryHost) -> Bool { routes.withLock { $0[host] != nil } }

    /// Adds a registry, or checks its route again in the background when that is due.
    /// - Parameter isUnknownToParents: returns nil if the parents are unreachable.
    func add(_ upstream: RegistryUpstream, isUnknownToParents: @escaping @Sendable () async -> Bool?) async {
        let host = upstream.host
        let found: (Route, Bool)? = routes.withLock { routes in
            guard routes[host] != nil || routes.count < Self.limit else { return nil }
            var route = routes[host] ?? Route(nextCheck: .now)
            let isDue = route.nextCheck <= .now
            if isDue { route.nextCheck = .now + Self.checkInterval }
            routes[host] = route
            return (route, isDue)
        }
        guard let (route, isDue) = found else {
            logger.warning(
                "not mirroring \(host): \(Self.limit) unlisted registries are in use; add a [[registry.upstream]] for it"
            )
            return
        }
        if isDue {
            RequestChain.detached {
                if let isUnknown = await isUnknownToParents() {
                    let isDirect = isUnknown ? await self.isRoutable(upstream) : false
                    let direct = isDirect ? route.direct ?? self.connect(upstream) : nil
                    self.routes.withLock { $0[host]?.direct = direct }
                } else {
                    self.routes.withLock { $0[host]?.nextCheck = .now + Self.retryInterval }
                }
                route.firstCheck.fulfil(true)
            }
        }
        // After a timeout, the request is served as during an outage.
        if route.deadline > .now { _ = try? await route.firstCheck.value(within: route.deadline - .now) }
    }

    /// Checks the addresses of the host that the client named. A name that does not resolve passes, because an
    /// outbound proxy may resolve it.
    private func isRoutable(_ upstream: RegistryUpstream) async -> Bool {
        guard let named = try? UpstreamURL(parsing: "https://\(upstream.host)"),
            upstream.endpoints.contains(named),
            await !resolver.addresses(of: named.origin.host).allSatisfy(\.isRoutable)
        else { return true }
        logger.warning(
            "not mirroring \(upstream.host): it has a loopback or link-local address; add a [[registry.upstream]] for it"
        )
        return false
    }
}

extension RegistryConnection {
    /// Returns whether the parents reject the registry's name, or nil if they are unreachable. Only the body of a
    /// response to GET distinguishes that from missing content.
    func isUnknownToParents(_ request: UpstreamRegistryRequest) async -> Bool? {
        do throws(UpstreamFailure) {
            _ = try await send(request, nil, at: endpoints).0.body.whole()
            return false
        } catch {
            guard case .unable(_, let reason) = error else { return error.isDenial ? false : nil }
            return reason.contains(UpstreamErrorResponse.unknownRegistryNotice) ? true : nil
        }
    }
}
