import Logging
import NIOPosix
import NodeConfig
import NodeTrust
import Upstream

/// The transport of an enrolled node with private sources of its own (Sources/Fleet/enrollment.md).
///
/// The head office can choose the node's parents, a proxy and a CA, and could combine them to intercept any connection.
/// These apply only to a second HTTP client, which has no credential but the login for the parents. The node's other
/// credentials therefore cannot reach the head office's proxy, not even after a redirect.
package final class HeadOfficeRoute: UpstreamTransport {
    private let own: HTTPUpstreamClient
    private let headOffice: HTTPUpstreamClient
    private let origins: Set<UpstreamOrigin>
    /// Where a node behind a regional parent sends its sealed requests while the parent does not pass them on.
    private let directRelays: [UpstreamURL]

    /// Returns the transport for all upstreams, which is `own` unless the node separates them from the head office.
    /// Blocks.
    /// - Parameter settings: those of `own`.
    package static func transport(
        around own: HTTPUpstreamClient, _ settings: HTTPUpstreamClient.Configuration,
        _ configuration: NodeConfiguration, _ secrets: NodeSecrets, logger: Logger
    ) throws(UpstreamClientError) -> any UpstreamTransport {
        guard configuration.upstream.separatesHeadOffice else { return own }
        let listed = (configuration.enrollment?.parents ?? []).compactMap {
            try? UpstreamURL(parsing: $0).origin
        }
        // A parent of the operator's choice is a private source too, if the node has a login for it.
        let parents = configuration.upstream.parents.filter {
            listed.contains($0.origin) || secrets.parentCredentials.credential(for: $0) == nil
        }
        let origins = Set(parents.map(\.origin))
        var settings = settings
        settings.redirects.configured = origins
        settings.proxies = secrets.parentProxies
        settings.certificateAuthorities = configuration.upstreamAuthorities
        settings.credentials = secrets.parentCredentials.limited(to: origins)
        settings.rereadProxies = { await NodeSecrets.proxiesAgain(configuration.upstream, logger: logger) }
        settings.rereadCredentials = {
            await NodeSecrets.parentCredentialsAgain(configuration, logger: logger)?.limited(to: origins)
        }
        let client = try HTTPUpstreamClient(
            settings, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
        let directRelays = configuration.directRoutes.map { $0.base.appending(SiteProfile.relayPath) }
        return HeadOfficeRoute(own: own, headOffice: client, origins: origins, directRelays: directRelays)
    }

    private init(
        own: HTTPUpstreamClient, headOffice: HTTPUpstreamClient, origins: Set<UpstreamOrigin>,
        directRelays: [UpstreamURL]
    ) {
        self.own = own
        self.headOffice = headOffice
        self.origins = origins
        self.directRelays = directRelays
    }

    deinit { Task { [headOffice] in try? await headOffice.shutdown() } }

    package func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
        // The head office can name the origin of one of the node's own sources as a parent.
        let isSealed = directRelays.contains {
            $0.origin == request.url.origin && $0.path == request.url.path
        }
        let isForParent = (isSealed || origins.contains(request.url.origin)) && !request.bringsSecret
        return try await (isForParent ? headOffice : own).get(request)
    }

    package func isReceiving(from origin: UpstreamOrigin) -> Bool {
        headOffice.isReceiving(from: origin) || own.isReceiving(from: origin)
    }
}

extension UpstreamRequest {
    /// Whether the request may have a credential other than the one that the HTTP client adds. None for a parent does.
    fileprivate var bringsSecret: Bool {
        if case .explicit = authorization { return true }
        if case .form = method { return true }
        return tls != nil || ownHeaders.keys.contains { $0 != "Cache-Control" }
    }
}

extension UpstreamCredentials {
    fileprivate func limited(to origins: Set<UpstreamOrigin>) -> UpstreamCredentials {
        var limited = UpstreamCredentials()
        limited.byPlace = byPlace.filter { origins.contains($0.key.origin) }
        return limited
    }
}
