/// An HTTP proxy between the node and its upstreams, and the hosts that bypass it. The semantics are those of
/// HTTP_PROXY, HTTPS_PROXY and NO_PROXY in the go command and curl. HTTPS upstreams are reached through a
/// CONNECT tunnel.
public struct OutboundProxy: Sendable, Equatable {
    /// The upstreams that are contacted directly while no connection to the proxy can be made.
    package enum DirectFallback: Sendable, Equatable {
        case only(Set<UpstreamOrigin>)
        case all

        func includes(_ upstream: UpstreamOrigin) -> Bool {
            if case .only(let origins) = self { origins.contains(upstream) } else { true }
        }
    }

    /// The address of the proxy. Its scheme says whether the connection to the proxy uses TLS.
    public let origin: UpstreamOrigin
    public let credential: UpstreamCredential?
    /// The upstream URL schemes that use this proxy.
    public let schemes: Set<UpstreamOrigin.Scheme>
    private let exceptions: ProxyExceptions
    /// Further servers that are reached without the proxy.
    package var directOrigins: Set<UpstreamOrigin> = []
    package var directFallback = DirectFallback.only([])

    /// - Parameters:
    ///   - url: `http://host:port`, `host:port`, or `https://host:port` for a proxy that uses TLS.
    ///   - schemes: The upstream URL schemes that use this proxy.
    /// - Throws: `OutboundProxyError`.
    public init(
        url: String, credential: UpstreamCredential? = nil,
        schemes: Set<UpstreamOrigin.Scheme> = [.http, .https],
        exceptions: ProxyExceptions = ProxyExceptions()
    ) throws(OutboundProxyError) {
        let parsed: UpstreamURL
        do {
            parsed = try UpstreamURL(parsing: url.contains("://") ? url : "http://" + url)
        } catch {
            if case .credentials = error { throw .credentials }
            throw .url(error)
        }
        origin = parsed.origin
        self.credential = credential
        self.schemes = schemes
        self.exceptions = exceptions
    }

    /// Whether requests to `origin` go through the proxy. Loopback never does.
    public func serves(_ origin: UpstreamOrigin) -> Bool {
        schemes.contains(origin.scheme) && !origin.isLoopback && !exceptions.contains(origin)
            && !directOrigins.contains(origin)
    }
}

/// An error in the configuration of an outbound proxy.
public enum OutboundProxyError: Error, Equatable, CustomStringConvertible {
    case url(UpstreamURLError)
    case credentials

    public var description: String {
        switch self {
        case .url(let error): "proxy: \(error)"
        case .credentials: "proxy: the URL contains credentials: use proxy_user and proxy_password_file"
        }
    }
}
