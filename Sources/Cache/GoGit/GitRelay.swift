import NIOCore
import NIOPosix
import Synchronization
import Upstream

/// An HTTP proxy on loopback that carries the connections of one git command to one server, and reads from that
/// server no faster than the bandwidth limit allows. Git's own socket and pipes would accept up to a megabyte at
/// the speed of the link.
final class GitRelay: Sendable {
    /// What has happened to git's connections.
    final class Outcome: Sendable {
        let hasConnected = Atomic(false)
        /// Whether the server was unreachable, or git asked for another one, as after a redirect.
        let hasRefused = Atomic(false)

        var carriedAll: Bool { hasConnected.load(ordering: .relaxed) && !hasRefused.load(ordering: .relaxed) }
    }

    let outcome = Outcome()
    private let listener: any Channel

    /// Blocks.
    init(to server: UpstreamOrigin, throttle: GitThrottle) throws {
        listener = try ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.autoRead, value: false)
            .childChannelInitializer { [outcome] channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        ConnectHandler(server: server, throttle: throttle, outcome: outcome))
                }
            }
            .bind(host: "127.0.0.1", port: 0).wait()
    }

    deinit { listener.close(promise: nil) }

    /// The environment variables that make git use the relay. A proxy in git's configuration overrides them.
    var variables: [String: String] {
        [
            "https_proxy": "http://127.0.0.1:\(listener.localAddress?.port ?? 0)", "no_proxy": "",
            "NO_PROXY": "",
        ]
    }
}

/// Answers git's CONNECT request, and then joins its connection with one to the server.
private final class ConnectHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private let server: UpstreamOrigin
    private let throttle: GitThrottle
    private let outcome: GitRelay.Outcome
    private var head: [UInt8] = []

    init(server: UpstreamOrigin, throttle: GitThrottle, outcome: GitRelay.Outcome) {
        (self.server, self.throttle, self.outcome) = (server, throttle, outcome)
    }

    func channelActive(context: ChannelHandlerContext) { context.read() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        head += unwrapInboundIn(data).readableBytesView
        guard head.count <= 8192 else { return context.close(promise: nil) }
        guard head.suffix(4).elementsEqual("\r\n\r\n".utf8) else { return context.read() }
        let (git, throttle, outcome) = (context.channel, throttle, outcome)
        let host = server.host.contains(":") ? "[\(server.host)]" : server.host
        guard String(decoding: head, as: UTF8.self).lowercased().hasPrefix("connect \(host):\(server.port) ")
        else {
            outcome.hasRefused.store(true, ordering: .relaxed)
            return context.close(promise: nil)
        }
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        ClientBootstrap(group: git.eventLoop)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.autoRead, value: false)
            .channelInitializer { ReceiveBuffer.prepare($0, forRate: throttle.rate) }
            .connect(host: server.host, port: server.port)
            .flatMapThrowing { far in
                git.closeFuture.whenComplete { _ in far.close(promise: nil) }
                try far.pipeline.syncOperations.addHandler(Forwarder(to: git, throttle: throttle))
                try git.pipeline.syncOperations.addHandler(Forwarder(to: far, throttle: nil))
                outcome.hasConnected.store(true, ordering: .relaxed)
                git.writeAndFlush(ByteBuffer(string: "HTTP/1.1 200 OK\r\n\r\n"), promise: nil)
                git.read()
                far.read()
            }
            .whenFailure { _ in
                outcome.hasRefused.store(true, ordering: .relaxed)
                git.close(promise: nil)
            }
    }
}

/// Writes a channel's data to another channel, and reads more once it is written and the throttle admits it.
private final class Forwarder: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let other: any Channel
    private let throttle: GitThrottle?

    init(to other: any Channel, throttle: GitThrottle?) { (self.other, self.throttle) = (other, throttle) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let (bytes, channel) = (unwrapInboundIn(data), context.channel)
        let admitted = throttle?.admit(bytes.readableBytes, on: channel.eventLoop)
        other.writeAndFlush(bytes).flatMap { admitted ?? channel.eventLoop.makeSucceededVoidFuture() }
            .whenComplete { result in
                if case .success = result { channel.read() } else { channel.close(promise: nil) }
            }
    }

    func channelInactive(context: ChannelHandlerContext) {
        // Close only after all pending writes.
        other.writeAndFlush(ByteBuffer()).whenComplete { [other] _ in other.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
