import Glibc
import NIOCore
import NIOPosix
import NIOSSL
import Support

/// An HTTP/1.1 server that distributes connections among its event loops and supports graceful shutdown.
public final class HTTPServer: Sendable {
    public struct Configuration: Sendable {
        /// The addresses to listen on. Port 0 selects any free port.
        public var listen: [Listen]
        /// A nonblocking Unix socket that already listens. Its clients count as clients at 127.0.0.1.
        public var unixListener: OpenFile?
        /// The TLS settings, or nil for plain HTTP.
        public var tls: TLSSettings?
        /// Whether a server with TLS also serves plain HTTP, on the same ports.
        public var allowsPlain = false
        public var limits = HTTPServerLimits()
        public var timeouts = HTTPServerTimeouts()
        /// Event loops, one thread each.
        public var eventLoops = System.coreCount
        /// The number of threads that read file data that is not in the page cache.
        public var diskThreads = 4
        /// Connections that the kernel holds until they are accepted.
        public var backlog: Int32 = 1024

        public init(listen: [Listen], tls: TLSSettings? = nil) {
            self.listen = listen
            self.tls = tls
        }
    }

    /// An address to listen on.
    public struct Listen: Sendable, Hashable, CustomStringConvertible {
        /// An IP address or a host name. `::` also accepts IPv4, unless the port has a separate IPv4
        /// listener.
        public var host: String
        public var port: Int

        public init(host: String, port: Int) {
            self.host = host
            self.port = port
        }

        public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
    }

    /// The bound addresses with their actual ports, in the order of `Configuration.listen`.
    public let addresses: [SocketAddress]
    private let listeners: [any Channel]
    private let acceptors: Acceptors
    private let group: MultiThreadedEventLoopGroup
    private let disk: NIOThreadPool
    private let loops: [NIOLoopBound<LoopState>]
    private let serverContext: HTTPServerContext

    private init(
        listeners: [any Channel], acceptors: Acceptors, group: MultiThreadedEventLoopGroup,
        disk: NIOThreadPool, loops: [NIOLoopBound<LoopState>], serverContext: HTTPServerContext
    ) {
        self.acceptors = acceptors
        self.serverContext = serverContext
        self.listeners = listeners
        self.group = group
        self.disk = disk
        self.loops = loops
        addresses = listeners.compactMap(\.localAddress)
    }

    /// Starts listening and serving requests.
    ///
    /// - Parameter accessLog: Called on an event loop for every finished request. It must not block. Nil has
    ///   no overhead.
    /// - Throws: `HTTPServerError` or `TLSSettingsError`. No listener is left open.
    public static func start(
        _ configuration: Configuration, responder: any Responder, metrics: HTTPServerMetrics,
        accessLog: (@Sendable (AccessRecord) -> Void)? = nil
    ) async throws -> HTTPServer {
        let disk = NIOThreadPool(numberOfThreads: max(1, configuration.diskThreads))
        disk.start()
        let group = MultiThreadedEventLoopGroup(numberOfThreads: max(1, configuration.eventLoops))
        var listeners: [any Channel] = []
        var loops: [NIOLoopBound<LoopState>] = []
        do {
            let serverContext = HTTPServerContext(
                responder: responder, limits: configuration.limits, timeouts: configuration.timeouts,
                metrics: metrics, accessLog: accessLog, disk: disk)
            let tls = try await disk.runIfActive { try configuration.tls?.context(serverContext.rejections) }
            serverContext.offersTLS.store(tls != nil, ordering: .releasing)
            serverContext.refusesPlain.store(!configuration.allowsPlain, ordering: .relaxed)
            for (index, eventLoop) in group.makeIterator().enumerated() {
                let resolution = configuration.timeouts.resolution
                let room = configuration.limits.answerBytes * 2 / 3 / max(1, configuration.eventLoops)
                loops.append(
                    try await eventLoop.submit {
                        let state = LoopState(
                            eventLoop: eventLoop, index: index, resolution: resolution, answerBytes: room)
                        state.replace(responder)
                        if let tls { state.replace(tls) }
                        return NIOLoopBound(state, eventLoop: eventLoop)
                    }.get())
            }
            for location in configuration.listen {
                var bootstrap = Self.bootstrap(group, configuration)
                if location.host.contains(":") {
                    let isShared = configuration.listen.contains {
                        $0.port == location.port && !$0.host.contains(":")
                    }
                    bootstrap = bootstrap.serverChannelOption(
                        ChannelOptions.Types.SocketOption(level: .ipv6, name: .ipv6_v6only),
                        value: isShared ? 1 : 0)
                }
                do {
                    // Parse literals directly. On an IPv6-only machine, the resolver would map IPv4 addresses
                    // to IPv6.
                    if let address = try? SocketAddress(ipAddress: location.host, port: location.port) {
                        listeners.append(try await bootstrap.bind(to: address).get())
                    } else {
                        listeners.append(
                            try await bootstrap.bind(host: location.host, port: location.port).get())
                    }
                } catch {
                    throw HTTPServerError.cannotListen(
                        location, cause: HTTPServerError.cause(error),
                        isForbidden: (error as? IOError)?.errnoCode == EACCES)
                }
            }
            var sockets: [Acceptor.Listener] = []
            for listener in listeners { sockets.append(try await Self.socket(of: listener)) }
            if let socket = configuration.unixListener {
                sockets.append(Acceptor.Listener(descriptor: socket.descriptor, port: nil, file: socket))
            }
            let acceptors = Acceptors(
                sockets, to: EventLoops(loops, serverContext),
                timeout: configuration.timeouts.resolution)
            return HTTPServer(
                listeners: listeners, acceptors: acceptors, group: group, disk: disk, loops: loops,
                serverContext: serverContext)
        } catch {
            for listener in listeners { try? await listener.close() }
            await Self.stop(loops, group, disk)
            throw error
        }
    }

    private static func socket(of listener: any Channel) async throws -> Acceptor.Listener {
        try await listener.eventLoop.submit {
            guard
                let core = listener._channelCore
                    as? any NIOTransportAccessibleChannelCore<NIOBSDSocket.Handle>
            else { throw HTTPServerError.noSocket }
            return try core.withUnsafeTransport { handle in
                Acceptor.Listener(descriptor: handle, port: listener.localAddress?.port)
            }
        }.get()
    }

    /// Returns a bootstrap that only binds sockets. The acceptors accept the connections.
    private static func bootstrap(
        _ group: MultiThreadedEventLoopGroup, _ configuration: Configuration
    ) -> ServerBootstrap {
        ServerBootstrap(group: group)
            .serverChannelOption(.backlog, value: configuration.backlog)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            // Accepted connections inherit this option from the listener.
            .serverChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            // Accept a connection when its first bytes arrive, or after a second. That saves a wakeup and two system calls.
            .serverChannelOption(.tcpOption(.init(rawValue: TCP_DEFER_ACCEPT)), value: 1)
            .serverChannelOption(.autoRead, value: false)
    }

    /// Replaces the responder for new requests. Requests in progress finish with the previous responder.
    public func replace(_ responder: any Responder) {
        serverContext.responder.replace(responder)
        for bound in loops { bound.eventLoop.execute { bound.value.replace(responder) } }
    }

    /// Sets the service for CONNECT requests, which only a server with TLS accepts. Nil refuses them all.
    package func replace(tunnels: (any TunnelService)?) { serverContext.tunnels.withLock { $0 = tunnels } }

    /// Sets the certificates for reserved server names. Open connections are not affected.
    package func replace(reserved identities: [ReservedIdentity]) {
        serverContext.reservedIdentities.withLock { $0 = identities }
    }

    /// Applies new connection limits. Existing connections stay open.
    public func limitConnections(by limits: HTTPServerLimits) { serverContext.counter.limit(limits) }

    public var plainClients: PlainClients { serverContext.plainClients }
    package var rejections: CertificateRejections { serverContext.rejections }

    /// Loads the certificate and key for new connections, and turns TLS on if it is off. Open connections are not
    /// affected.
    ///
    /// - Throws: `TLSSettingsError`, naming the file and the fix. The previous certificate stays in use.
    public func renew(_ tls: TLSSettings, allowsPlain: Bool = false) async throws {
        let context = try await disk.runIfActive { [rejections] in try tls.context(rejections) }
        for bound in loops { bound.eventLoop.execute { bound.value.replace(context) } }
        serverContext.refusesPlain.store(!allowsPlain, ordering: .relaxed)
        serverContext.offersTLS.store(true, ordering: .releasing)
    }

    /// Stops listening, closes idle connections immediately, and lets responses in progress finish.
    /// Connections still open after `grace` are closed. Call it only once.
    public func shutdown(grace: Duration = .seconds(30)) async {
        await acceptors.stop()
        for listener in listeners {
            // Closing fails only if the listener is already closed.
            try? await listener.close()
        }
        let amount = TimeAmount(grace)
        let drains = loops.map { bound in
            bound.eventLoop.flatSubmit {
                let loop = bound.value
                let drained = loop.drain()
                let cutOff = loop.eventLoop.scheduleTask(in: amount) { bound.value.closeAll() }
                return drained.always { _ in cutOff.cancel() }
            }
        }
        // These futures never fail.
        for drain in drains { try? await drain.get() }
        await Self.stop(loops, group, disk)
    }

    private static func stop(
        _ loops: [NIOLoopBound<LoopState>], _ group: MultiThreadedEventLoopGroup, _ disk: NIOThreadPool
    ) async {
        for bound in loops {
            try? await bound.eventLoop.submit { bound.value.stop() }.get()
        }
        try? await disk.shutdownGracefully()
        try? await group.shutdownGracefully()
    }
}

public enum HTTPServerError: Error, Equatable, CustomStringConvertible {
    /// `isForbidden` means that this user lacks permission, so retrying does not help.
    case cannotListen(HTTPServer.Listen, cause: String, isForbidden: Bool)
    /// A bug: a listener without a socket.
    case noSocket

    public var description: String {
        switch self {
        case .cannotListen(let location, let cause, _):
            "cannot listen on \(location): \(cause)"
        case .noSocket: "cannot accept connections: the HTTP server has no socket to listen on"
        }
    }

    /// Returns a message that explains why binding failed and how to fix it.
    package static func cause(_ error: any Error) -> String {
        if error is SocketAddressError { return "the host name does not resolve" }
        guard let code = (error as? IOError)?.errnoCode else { return "\(error)" }
        return switch code {
        case EADDRINUSE: "the port is in use by another process; find it with ss -lntup"
        case EADDRNOTAVAIL: "this machine has no such address; list its addresses with ip address"
        case EACCES: "permission denied; ports below 1024 require the CAP_NET_BIND_SERVICE capability"
        default: String(cString: strerror(code))
        }
    }
}
