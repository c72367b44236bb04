import AsyncHTTPClient
import Logging
import NIOCore
import NIOHTTP1

/// An HTTP client that sends requests through one proxy. It uses tunnels for HTTPS upstreams and
/// absolute-form requests for HTTP upstreams, because many proxies allow tunnels only to port 443.
struct ProxiedClient: Sendable {
    let proxy: OutboundProxy
    /// The address of the proxy, or of the local relay if the proxy uses TLS.
    private let entrance: UpstreamOrigin
    private let relay: ProxyRelay?
    private let tunnelling: ConnectionPools
    private let asking: ConnectionPools

    /// - Parameter configuration: The client configuration, without a proxy.
    /// - Throws: `UpstreamClientError.relay` if the relay for a TLS proxy cannot listen on a port.
    init(
        _ proxy: OutboundProxy, group: any EventLoopGroup, configuration: HTTPClient.Configuration,
        logger: Logger
    ) throws(UpstreamClientError) {
        self.proxy = proxy
        if proxy.origin.scheme == .https {
            let relay = try ProxyRelay(to: proxy.origin, configuration, group: group, logger: logger)
            entrance = UpstreamOrigin(scheme: .http, host: "127.0.0.1", port: relay.port)
            self.relay = relay
        } else {
            entrance = proxy.origin
            relay = nil
        }
        var tunnels = configuration
        let authorization: HTTPClient.Authorization? =
            switch proxy.credential {
            case .basic(let user, let password): .basic(username: user, password: password)
            case .bearer(let token): .bearer(tokens: token)
            case nil: nil
            }
        tunnels.proxy = .server(host: entrance.host, port: entrance.port, authorization: authorization)
        tunnelling = ConnectionPools(group: group, configuration: tunnels)
        var asks = configuration
        asks.http1_1ConnectionDebugInitializer = { channel in
            let prepared =
                configuration.http1_1ConnectionDebugInitializer?(channel)
                ?? channel.eventLoop.makeSucceededVoidFuture()
            return prepared.flatMapThrowing {
                let pipeline = channel.pipeline.syncOperations
                let encoder = try pipeline.handler(type: HTTPRequestEncoder.self)
                try pipeline.addHandler(WholeTargets(), position: .after(encoder))
            }
        }
        asking = ConnectionPools(group: group, configuration: asks)
    }

    func execute(
        _ message: HTTPClientRequest, to url: UpstreamURL, deadline: NIODeadline, isSlow: Bool = false
    ) async throws -> HTTPClientResponse {
        guard url.origin.scheme == .http else {
            return try await tunnelling.execute(message, deadline: deadline, isSlow: isSlow)
        }
        var message = message
        message.url = UpstreamURL(origin: entrance, path: url.path, query: url.query).description
        message.headers.replaceOrAdd(name: "Host", value: url.origin.authority)
        if let credential = proxy.credential {
            message.headers.add(name: "Proxy-Authorization", value: credential.authorization)
        }
        return try await asking.execute(message, deadline: deadline, isSlow: isSlow)
    }

    func shutdown() async throws {
        try await tunnelling.shutdown()
        try await asking.shutdown()
        try await relay?.shutdown()
    }
}

/// Rewrites each request target to absolute form, as proxies require (RFC 9112 section 3.2.2).
private final class WholeTargets: ChannelOutboundHandler {
    typealias OutboundIn = HTTPClientRequestPart
    typealias OutboundOut = HTTPClientRequestPart

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        var part = unwrapOutboundIn(data)
        if case .head(var head) = part, let host = head.headers.first(name: "Host") {
            head.uri = "http://\(host)\(head.uri)"
            part = .head(head)
        }
        context.write(wrapOutboundOut(part), promise: promise)
    }
}
