import AsyncHTTPClient
import Logging
import NIOCore
import NIOPosix
import NIOSSL

/// A loopback listener that forwards connections to a proxy over TLS. It is needed because the HTTP client
/// cannot use TLS to a proxy.
final class ProxyRelay: Sendable {
    let port: Int
    private let listener: any Channel

    /// - Parameter configuration: Provides the trusted CAs and the connect timeout.
    /// - Throws: `UpstreamClientError.relay`.
    init(
        to proxy: UpstreamOrigin, _ configuration: HTTPClient.Configuration, group: any EventLoopGroup,
        logger: Logger
    ) throws(UpstreamClientError) {
        let timeout = configuration.timeout.connect ?? .seconds(5)
        do {
            let tls = try NIOSSLContext(
                configuration: configuration.tlsConfiguration ?? SystemCertificateAuthorities.tls)
            let name = NetworkAddress(proxy.host) == nil ? proxy.host : nil
            listener = try ServerBootstrap(group: group)
                .childChannelOption(.autoRead, value: false)
                .childChannelInitializer { near in
                    // Both channels share an event loop, so each can write to the other directly.
                    ClientBootstrap(group: near.eventLoop)
                        .connectTimeout(timeout)
                        .channelOption(.autoRead, value: false)
                        .channelInitializer { far in
                            far.eventLoop.makeCompletedFuture {
                                let pipeline = far.pipeline.syncOperations
                                try pipeline.addHandler(
                                    NIOSSLClientHandler(context: tls, serverHostname: name))
                                try pipeline.addHandler(Passage(to: near, logger: logger))
                            }
                        }
                        .connect(host: proxy.host, port: proxy.port)
                        .flatMap { far in
                            near.eventLoop.makeCompletedFuture {
                                try near.pipeline.syncOperations.addHandler(Passage(to: far, logger: logger))
                            }
                        }
                }
                .bind(host: "127.0.0.1", port: 0).wait()
        } catch {
            throw .relay(reason: "\(error)")
        }
        port = listener.localAddress?.port ?? 0
    }

    func shutdown() async throws { try await listener.close() }
}

/// Forwards data to the other channel, and reads more once the write has completed.
private final class Passage: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let other: any Channel
    private let logger: Logger
    private var hasSpoken = false

    init(to other: any Channel, logger: Logger) {
        self.other = other
        self.logger = logger
    }

    func channelActive(context: ChannelHandlerContext) { context.read() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        hasSpoken = true
        let channel = context.channel
        other.writeAndFlush(unwrapInboundIn(data)).whenComplete { result in
            if case .success = result { channel.read() } else { channel.close(promise: nil) }
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        let other = other
        // Close only after all pending writes.
        other.writeAndFlush(ByteBuffer()).whenComplete { _ in other.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // Once data has arrived, an error is just an abrupt end of the connection.
        if !hasSpoken { logger.warning("the connection to the outbound HTTP proxy failed: \(error)") }
        context.close(promise: nil)
    }
}
