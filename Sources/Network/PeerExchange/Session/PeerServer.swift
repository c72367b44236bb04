package import Gossip
package import Logging
package import NIOCore
internal import NIOPosix
internal import Support
internal import Synchronization

/// The TCP server for peers: accepts connections, admits members and answers their calls.
package final class PeerServer: Sendable {
    private let channel: any Channel
    private let sessions: Sessions

    private init(channel: any Channel, sessions: Sessions) {
        self.channel = channel
        self.sessions = sessions
    }

    /// - Parameters:
    ///   - host: a numeric address to bind to.
    ///   - onConnect: is called when a member has connected, before its first call.
    ///   - serve: handles a member's call.
    /// - Throws: the system's error for the socket.
    package static func start(
        host: String, port: Int, identity: SessionIdentity, limits: SessionLimits, counters: ExchangeCounters,
        group: any EventLoopGroup, logger: Logger, onConnect: @escaping @Sendable (NodeID) -> Void = { _ in },
        serve: @escaping @Sendable (PeerRequest, PeerIdentity) async -> PeerReply
    ) async throws -> PeerServer {
        let limiter = HandshakeLimiter()
        let sessions = Sessions()
        var bootstrap = ServerBootstrap(group: group)
        if host.contains(":") {
            // Accept IPv4 too, regardless of the system default.
            let option = ChannelOptions.Types.SocketOption(level: .ipv6, name: .ipv6_v6only)
            bootstrap = bootstrap.serverChannelOption(option, value: 0)
        }
        let channel =
            try await bootstrap
            .serverChannelOption(.backlog, value: 256)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptPause())
                }
            }
            // One write of a large reply must not pause the reading of requests.
            .childChannelOption(.writeBufferWaterMark, value: .init(low: 128 << 10, high: 256 << 10))
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.tcpOption(.userTimeout), value: SessionLimits.userTimeout)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let address = channel.remoteAddress?.ipAddress ?? ""
                    let source = HandshakeLimiter.source(channel.remoteAddress, own: channel.localAddress)
                    guard limiter.begin(source) else {
                        counters.firstMessageDropped()
                        channel.close(promise: nil)
                        return
                    }
                    let handler = SessionHandler(
                        .listener(serve: serve), identity: identity, limits: limits, counters: counters,
                        loop: channel.eventLoop)
                    let begun = ContinuousClock.now
                    handler.ready.futureResult.whenComplete { result in
                        limiter.end(source)
                        switch result {
                        case .success(let record):
                            sessions.add(channel, of: record.node, begun: begun)
                            onConnect(record.node)
                        case .failure(let failure):
                            logger.debug("handshake with \(address) failed: \(failure)")
                        }
                    }
                    try channel.pipeline.syncOperations.addHandler(handler)
                }
            }
            .bind(host: host, port: port).get()
        return PeerServer(channel: channel, sessions: sessions)
    }

    package var port: Int? { channel.localAddress?.port }

    /// Closes the connections from a node that is no longer a member.
    package func drop(_ node: NodeID) { sessions.drop(node) }

    /// Closes all connections; nodes that are still members reconnect.
    package func dropAll() { sessions.dropAll() }

    package func stop() async {
        try? await channel.close()
        // An open session would go on answering after the store has closed.
        sessions.dropAll()
    }

    /// Tracks connections by node, so that a node removed from the cluster loses its existing connections.
    private final class Sessions: Sendable {
        private struct State {
            var channels: [NodeID: [ObjectIdentifier: any Channel]] = [:]
            /// Recently dropped nodes, whose handshakes may still be in progress.
            var dropped: [NodeID: ContinuousClock.Instant] = [:]
            var allDropped: ContinuousClock.Instant?
        }

        /// How long a drop is remembered; longer than any handshake.
        private static let memory = Duration.seconds(30)
        private let state = Mutex(State())

        /// - Parameter begun: when the handshake started. A node that was dropped since then must reconnect.
        func add(_ channel: any Channel, of node: NodeID, begun: ContinuousClock.Instant) {
            let id = ObjectIdentifier(channel)
            let isCurrent = state.withLock { state in
                guard state.allDropped.map({ $0 < begun }) ?? true,
                    state.dropped[node].map({ $0 < begun }) ?? true
                else { return false }
                state.channels[node, default: [:]][id] = channel
                return true
            }
            guard isCurrent else { return channel.close(promise: nil) }
            channel.closeFuture.whenComplete { _ in
                self.state.withLock { state in
                    state.channels[node]?[id] = nil
                    if state.channels[node]?.isEmpty == true { state.channels[node] = nil }
                }
            }
        }

        func drop(_ node: NodeID) {
            let now = ContinuousClock.now
            let channels = state.withLock { state in
                state.dropped = state.dropped.filter { now - $0.value < Self.memory }
                state.dropped[node] = now
                return state.channels.removeValue(forKey: node)
            }
            for channel in (channels ?? [:]).values { channel.close(promise: nil) }
        }

        func dropAll() {
            let channels = state.withLock { state in
                state.allDropped = .now
                defer { state.channels = [:] }
                return state.channels.values.flatMap(\.values)
            }
            for channel in channels { channel.close(promise: nil) }
        }
    }
}
