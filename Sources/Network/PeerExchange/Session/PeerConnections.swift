package import Gossip
package import Logging
package import NIOCore
internal import NIOPosix
internal import Support
internal import Synchronization

/// A pool of connections to other members: dialed on demand, a few per peer, each shared by many concurrent
/// calls.
package final class PeerConnections: PeerCaller, ExchangeTransport {
    private struct Session: Sendable {
        let channel: any Channel
        let handler: NIOLoopBound<SessionHandler>
        let peer: NodeID
        /// The dialed address, and the addresses that the peer advertised at that time.
        let endpoints: [Endpoint]
        /// Whether it is reserved for gossip's datagrams. Behind content, a ping would miss its deadline.
        var isTunnel = false
    }

    private struct State {
        var sessions: [NodeID: [Session]] = [:]
        /// The dials in progress.
        var dials: [NodeID: Task<Session, any Error>] = [:]
        /// The peers whose last dial failed recently.
        var failed: [NodeID: (until: ContinuousClock.Instant, failure: PeerFailure)] = [:]
        var nextIndex = 0
        /// Incremented by `dropAll`, so that a dial started earlier is discarded.
        var round = 0
        var isClosed = false
    }

    /// The maximum number of connections to one peer, and of those reserved for datagrams.
    private static let sessionsAtMost = 2
    private static let pause = Duration.milliseconds(500)

    private let identity: SessionIdentity
    private let limits: SessionLimits
    private let counters: ExchangeCounters
    private let group: any EventLoopGroup
    private let logger: Logger
    private let endpoint: @Sendable (NodeID) -> Endpoint?
    private let state = Mutex(State())

    /// - Parameter endpoint: returns a member's address, or nil for a non-member.
    package init(
        identity: SessionIdentity, limits: SessionLimits, counters: ExchangeCounters,
        group: any EventLoopGroup,
        logger: Logger, endpoint: @escaping @Sendable (NodeID) -> Endpoint?
    ) {
        self.identity = identity
        self.limits = limits
        self.counters = counters
        self.group = group
        self.logger = logger
        self.endpoint = endpoint
    }

    package func call(
        _ request: PeerRequest, of peer: NodeID, within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply {
        counters.count(peer) { $0.calls += 1 }
        do throws(PeerFailure) {
            let session = try await session(with: peer)
            let reply = try await call(request, over: session, within: timeout)
            if request.isForContent, case .ok(let bytes) = reply {
                counters.count(peer) { $0.bytesIn += UInt64(bytes.count) }
            }
            return reply
        } catch {
            if !Task.isCancelled { counters.count(peer) { $0.failures += 1 } }
            throw error
        }
    }

    package func exchange(
        _ bytes: [UInt8], with endpoint: Endpoint, expecting: NodeID?
    ) async throws(ExchangeFailure) -> (NodeID, [UInt8]) {
        do throws(PeerFailure) {
            var session: Session
            let isTunnel = DatagramBatch.isBatch(bytes)
            if let expecting, let open = openSession(with: expecting, at: endpoint, isTunnel: isTunnel) {
                session = open
            } else {
                let round = state.withLock { $0.round }
                session = try await dial(endpoint, expecting: expecting)
                session.isTunnel = isTunnel
                keep(session, of: round)
            }
            switch try await call(.exchange(bytes), over: session, within: .small(.seconds(15))) {
            case .ok(let answer): return (session.peer, answer)
            case let other: throw .malformed("\(other)")
            }
        } catch {
            if case .refused(let reason) = error { throw ExchangeFailure(reason, isRefusal: true) }
            throw ExchangeFailure("\(error)")
        }
    }

    /// Opens a new connection to a member, even if one exists, and pings the member.
    /// - Parameter address: where to find a node that gossip may not know yet.
    /// - Returns: the elapsed time.
    package func probeConnection(_ peer: NodeID, at address: Endpoint? = nil) async throws(PeerFailure)
        -> Duration
    {
        guard let endpoint = address ?? endpoint(peer) else { throw .unknown }
        let start = ContinuousClock.now
        let session = try await dial(endpoint, expecting: peer)
        defer { session.channel.close(promise: nil) }
        _ = try await call(.ping, over: session, within: .init(silence: .seconds(3), inAll: .seconds(3)))
        return .now - start
    }

    /// Makes a handshake with the node at an address.
    /// - Returns: the reason if one side rejects the other; nil after any other result.
    package func refusal(at endpoint: Endpoint) async -> String? {
        do throws(PeerFailure) {
            try await dial(endpoint, expecting: nil).channel.close(promise: nil)
        } catch {
            if case .refused(let reason) = error { return reason }
        }
        return nil
    }

    /// Closes all connections to a peer that is no longer a member or sent bad data.
    package func drop(_ peer: NodeID) {
        let sessions = state.withLock { $0.sessions.removeValue(forKey: peer) ?? [] }
        for session in sessions { session.channel.close(promise: nil) }
    }

    /// Makes the next call to a peer dial a new connection, after the peer was unreachable. Calls in flight
    /// may still finish.
    package func retire(_ peer: NodeID) {
        retire(state.withLock { $0.sessions.removeValue(forKey: peer) ?? [] })
    }

    /// Lets the next call dial a peer at once, although the last dial has just failed.
    package func forgetFailure(of peer: NodeID) { state.withLock { $0.failed[peer] = nil } }

    /// Closes all connections, including those being dialed.
    package func dropAll() {
        let sessions = state.withLock { state in
            defer { state.sessions = [:] }
            state.round += 1
            return state.sessions.values.flatMap(\.self)
        }
        for session in sessions { session.channel.close(promise: nil) }
    }

    package func stop() async {
        let sessions = state.withLock { state in
            state.isClosed = true
            defer { state.sessions = [:] }
            return state.sessions.values.flatMap(\.self)
        }
        for session in sessions { try? await session.channel.close() }
    }

    // MARK: sessions

    /// - Parameter endpoint: the peer's current address, or nil if it is unknown. Connections to its previous
    ///   addresses are retired.
    private func openSession(with peer: NodeID, at endpoint: Endpoint?, isTunnel: Bool = false) -> Session? {
        let (session, old): (Session?, [Session]) = state.withLock { state in
            let active = (state.sessions[peer] ?? []).filter { $0.channel.isActive }
            let open = active.filter { endpoint.map($0.endpoints.contains) ?? true }
            let old = active.filter { !(endpoint.map($0.endpoints.contains) ?? true) }
            state.sessions[peer] = open.isEmpty ? nil : open
            let usable = open.filter { $0.isTunnel == isTunnel }
            guard !usable.isEmpty else { return (nil, old) }
            state.nextIndex &+= 1
            return (usable[state.nextIndex % usable.count], old)
        }
        retire(old)
        return session
    }

    private func retire(_ sessions: [Session]) {
        for session in sessions { session.channel.eventLoop.execute { session.handler.value.retire() } }
    }

    private func session(with peer: NodeID) async throws(PeerFailure) -> Session {
        if let open = openSession(with: peer, at: endpoint(peer)) { return open }
        let dial: Task<Session, any Error>
        let failure: PeerFailure?
        (dial, failure) = state.withLock { state in
            if let failed = state.failed[peer] {
                if failed.until > .now { return (Task { throw failed.failure }, failed.failure) }
                state.failed[peer] = nil
            }
            if let running = state.dials[peer] { return (running, nil) }
            let task = Task { try await self.dialNow(peer) }
            state.dials[peer] = task
            return (task, nil)
        }
        if let failure { throw failure }
        do { return try await Self.outcome(of: dial) } catch {
            throw error as? PeerFailure ?? .unreachable("\(error)")
        }
    }

    private func dialNow(_ peer: NodeID) async throws(PeerFailure) -> Session {
        do throws(PeerFailure) {
            guard let endpoint = endpoint(peer) else { throw .unknown }
            let round = state.withLock { $0.round }
            let session = try await dial(endpoint, expecting: peer)
            state.withLock { $0.dials[peer] = nil }
            keep(session, of: round)
            return session
        } catch {
            state.withLock { state in
                state.dials[peer] = nil
                state.failed[peer] = (.now + Self.pause, error)
            }
            throw error
        }
    }

    /// Waits for the result of a dial, which continues for other callers if this task is canceled.
    private static func outcome(of dial: Task<Session, any Error>) async throws -> Session {
        let (results, continuation) = AsyncStream.makeStream(of: Result<Session, any Error>.self)
        Task {
            continuation.yield(await dial.result)
            continuation.finish()
        }
        for await result in results { return try result.get() }
        throw PeerFailure.closed("the request was canceled")
    }

    /// - Parameter round: the value of `State.round` when the dial started.
    private func keep(_ session: Session, of round: Int) {
        let isKept = state.withLock { state in
            guard !state.isClosed, state.round == round else { return false }
            var open = (state.sessions[session.peer] ?? []).filter { $0.channel.isActive }
            guard open.count(where: { $0.isTunnel == session.isTunnel }) < Self.sessionsAtMost else {
                return true
            }
            open.append(session)
            state.sessions[session.peer] = open
            return true
        }
        if !isKept { session.channel.close(promise: nil) }
    }

    /// Dials again after learning a key rotation from the peer, or with the previous secret if the peer may lack the
    /// current one.
    private func dial(_ endpoint: Endpoint, expecting: NodeID?) async throws(PeerFailure) -> Session {
        var identity = identity
        while true {
            identity.generation = identity.credentials.keyring.value.generation
            do throws(PeerFailure) {
                return try await dial(endpoint, expecting: expecting, as: identity)
            } catch {
                if identity.credentials.keyring.value.generation > identity.generation { continue }
                guard case .closed = error, identity.generation > 0 else { throw error }
                identity.generation -= 1
                return try await dial(endpoint, expecting: expecting, as: identity)
            }
        }
    }

    private func dial(_ endpoint: Endpoint, expecting: NodeID?, as identity: SessionIdentity)
        async throws(PeerFailure) -> Session
    {
        let (limits, counters) = (limits, counters)
        do {
            // `connect(host:port:)` would queue even a numeric address behind lookups that a dead DNS server blocks.
            let address = try SocketAddress(ipAddress: endpoint.host, port: Int(endpoint.port))
            let (channel, bound, ready) = try await ClientBootstrap(group: group)
                .connectTimeout(.seconds(2))
                .channelOption(.tcpOption(.tcp_nodelay), value: 1)
                .channelOption(.tcpOption(.userTimeout), value: SessionLimits.userTimeout)
                // Large reads save system calls, and fewer frames span two of them.
                .channelOption(
                    .recvAllocator,
                    value: AdaptiveRecvByteBufferAllocator(minimum: 64, initial: 2048, maximum: 256 << 10)
                )
                .connect(to: address) { channel in
                    // A peer can reject this node and close the channel before this task resumes.
                    channel.eventLoop.makeCompletedFuture {
                        let handler = SessionHandler(
                            .dialler(expecting, at: endpoint), identity: identity, limits: limits,
                            counters: counters, loop: channel.eventLoop)
                        try channel.pipeline.syncOperations.addHandler(handler)
                        return (
                            channel, NIOLoopBound(handler, eventLoop: channel.eventLoop),
                            handler.ready.futureResult
                        )
                    }
                }
            let record = try await ready.get()
            if let expecting, record.node != expecting {
                channel.close(promise: nil)
                throw PeerFailure.refused("found a different node at \(endpoint): \(record.node)")
            }
            return Session(
                channel: channel, handler: bound, peer: record.node, endpoints: [endpoint] + record.endpoints)
        } catch let failure as PeerFailure {
            throw failure
        } catch {
            throw .unreachable("\(endpoint): \(error)")
        }
    }

    private func call(
        _ request: PeerRequest, over session: Session, within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply {
        let loop = session.channel.eventLoop
        let promise = loop.makePromise(of: PeerReply.self)
        let ticket = CallHandle()
        let handler = session.handler
        do {
            return try await withTaskCancellationHandler {
                loop.execute { handler.value.call(request, within: timeout, ticket: ticket, promise) }
                return try await promise.futureResult.get()
            } onCancel: {
                ticket.cancel()
                loop.execute { handler.value.giveUp(ticket) }
            }
        } catch let failure as PeerFailure {
            throw failure
        } catch {
            throw .closed("\(error)")
        }
    }
}
