import OCI
import PullThrough
import Upstream

/// The status of an upstream registry, for operators.
public struct RegistryStatus: Sendable, Equatable {
    public let registry: RegistryHost
    /// Whether requests are currently sent to the registry.
    public let isAsked: Bool
    /// Whether requests are paused because no parent is reachable, which says nothing about the registry
    /// itself.
    public let isParentUnreachable: Bool
    /// The rate limit that the registry last reported for the node's identity, or nil if it reported none.
    public let limit: Int?
    public let remaining: Int?
    /// The seconds until manifest requests resume after a 429, or nil if they are not paused.
    public let resumesIn: Int?
}

extension RegistryClient {
    /// Every configured registry, by name.
    public var status: [RegistryStatus] {
        connections.sorted { $0.upstream.host.text < $1.upstream.host.text }.map { $0.status }
    }

    /// Returns the quota that a registry has reported within that quota's window.
    package func quota(at registry: RegistryHost) -> UpstreamRateLimit? {
        connection(registry)?.limits.current
    }

    /// Returns whether some requests to a registry are paused after a 429.
    package func isRateLimited(_ registry: RegistryHost) -> Bool {
        connection(registry)?.limits.isPaused ?? false
    }

    /// Tests the node's credentials at each registry for which it has some, as `docker login` does.
    /// - Returns: the failure for each registry, which is nil if the credentials were accepted.
    package func triedLogins() async -> [(registry: RegistryHost, failure: UpstreamFailure?)] {
        var tried: [(RegistryHost, UpstreamFailure?)] = []
        for connection in connections.sorted(by: { $0.upstream.host.text < $1.upstream.host.text }) {
            guard let login = await connection.logins.general.own() else { continue }
            tried.append((connection.upstream.host, await connection.failure(of: login)))
        }
        return tried
    }

    /// The registries for which the last request for an ECR password failed.
    package var ecrFailures: [(registry: RegistryHost, reason: String)] {
        connections.sorted { $0.upstream.host.text < $1.upstream.host.text }.compactMap { connection in
            connection.logins.general.ecr?.failure.map { (connection.upstream.host, $0) }
        }
    }
}

extension RegistryConnections {
    /// Presumes a registry silent, until it answers a probe, whenever a neighbor reports that it is.
    package func followNeighbors(_ outages: ZoneOutages) {
        outages.observe(for: "registry") { name in
            guard let host = try? RegistryHost(name), let connection = connection(to: host) else { return }
            for endpoint in connection.endpoints {
                connection.pool.doubt(endpoint.upstream, for: ZoneOutages.noticeDelay)
            }
        }
    }
}

extension RegistryConnection {
    fileprivate func failure(of login: ResolvedCredential) async -> UpstreamFailure? {
        guard let endpoint = endpoints.first, let any = try? RepositoryName("any") else { return nil }
        var request = UpstreamRegistryRequest(kind: .list, repository: any, resource: "", limit: 1 << 20)
        (request.isOfRegistry, request.page) = (true, endpoint.upstream.base.appending("/v2/"))
        do throws(UpstreamFailure) {
            try await send(request, login, to: endpoint).body.cancel()
            return nil
        } catch {
            return error
        }
    }

    /// False while every endpoint is in backoff or has answered HEAD requests with 429 for every identity.
    /// HEAD requests are free, so no other request would succeed either.
    package var isAsked: Bool {
        endpoints.contains { pool.health(of: $0.upstream).admitsRequests && rest(of: .head, at: $0) == nil }
    }

    /// Returns the remaining backoff for a kind of request if it applies to both anonymous requests and the
    /// node's own, otherwise nil.
    private func rest(of kind: UpstreamRegistryRequest.Kind, at endpoint: Endpoint) -> Duration? {
        let logins = Set([.nobody, key(logins.general.latest)])
        return Self.shortest(logins.map { limits.left(kind, $0, at: endpoint.upstream.name) })
    }

    /// Whether every endpoint has answered HEAD requests with 429 for every identity.
    package var isPaused: Bool { endpoints.allSatisfy { rest(of: .head, at: $0) != nil } }

    /// Returns nil if any element is nil.
    private static func shortest(_ backoffs: [Duration?]) -> Duration? {
        backoffs.contains(nil) ? nil : backoffs.compactMap(\.self).min()
    }

    package var status: RegistryStatus {
        let known = limits.latest
        let rest = Self.shortest(endpoints.map { self.rest(of: .manifest, at: $0) })
        return RegistryStatus(
            registry: upstream.host, isAsked: isAsked,
            isParentUnreachable: endpoints.allSatisfy {
                $0.upstream.isParent && !pool.health(of: $0.upstream).admitsRequests
            },
            limit: known?.limit, remaining: known?.remaining,
            resumesIn: rest.map { Int($0.components.seconds) + 1 })
    }
}
