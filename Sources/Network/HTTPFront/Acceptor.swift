import CLinux
import Glibc
import NIOCore
import NIOPosix
import Support

/// Accepts connections on a dedicated thread and serves the first request of each if that needs no waiting.
/// Health checks, curl and scripts send only one request. Longer-lived connections move to an event loop,
/// where creating a channel and its pipeline costs as much as several responses.
final class Acceptor {
    /// A listening socket.
    struct Listener: Sendable {
        let descriptor: CInt
        let port: Int?
        /// Keeps a descriptor open that no channel owns.
        var file: OpenFile?
    }

    /// The number of bytes read for a first request. A longer request moves to an event loop.
    private static let input = 4 << 10
    /// How long to stop accepting when file descriptors run out. Otherwise the listener would wake its
    /// acceptors in a busy loop.
    private static let pause = TimeAmount.milliseconds(500)
    /// The first byte of a TLS connection.
    private static let handshakeRecord: UInt8 = 22
    /// The number of bytes of a ClientHello that are inspected for a reserved server name.
    private static let helloPrefix = 512

    private let serverContext: HTTPServerContext
    private let listeners: [Listener]
    private let loops: EventLoops
    private let poll: CInt
    /// Readable once the server stops.
    private let end: CInt
    /// How long a connection stays with the acceptor while it is idle before or after its first request.
    private let timeout: TimeAmount
    private var waiting: [CInt: AcceptedConnection] = [:]
    private var isPaused = false
    private var nextLook = NIODeadline.distantFuture
    private var nextSweep = NIODeadline.distantPast
    private let answers: FirstRequestHandler
    private var received = ByteBuffer()

    init(
        _ listeners: [Listener], to loops: EventLoops, _ answers: FirstRequestHandler, end: CInt,
        timeout: TimeAmount
    ) {
        (self.listeners, self.loops, self.answers, self.end) = (listeners, loops, answers, end)
        serverContext = loops.serverContext
        self.timeout = timeout
        poll = epoll_create1(CInt(EPOLL_CLOEXEC))
    }

    deinit { close(poll) }

    /// Runs until `end` is readable.
    func run() {
        _ = linux_watch(poll, end, 0)
        listen()
        var events = [epoll_event](repeating: epoll_event(), count: 64)
        while true {
            let isIdle = waiting.isEmpty && !isPaused && answers.isEmpty
            let wait = isIdle ? -1 : CInt(timeout.nanoseconds / 1_000_000)
            let count = epoll_wait(poll, &events, CInt(events.count), wait)
            for event in events.prefix(max(0, Int(count))) {
                let descriptor = event.data.fd
                if descriptor == end { return stop() }
                if let listener = listeners.first(where: { $0.descriptor == descriptor }) {
                    accept(listener)
                } else if let arrival = waiting.removeValue(forKey: descriptor) {
                    receive(arrival, isWatched: true)
                }
            }
            if !isIdle { sweep(at: .now()) }
        }
    }

    private func listen() {
        for listener in listeners { _ = linux_watch(poll, listener.descriptor, 1) }
    }

    private func stop() {
        for arrival in waiting.values { end(arrival) }
        answers.forget()
    }

    /// Moves timed-out connections to the event loops and evicts cached responses that may be stale.
    private func sweep(at now: NIODeadline) {
        if now >= nextSweep {
            answers.sweep()
            nextSweep = now + timeout
        }
        guard now >= nextLook else { return }
        nextLook = .distantFuture
        if isPaused {
            isPaused = false
            listen()
        }
        for (descriptor, arrival) in waiting {
            let isSilent = arrival.transport.isUndecided
            let deadline = arrival.came + (isSilent ? serverContext.timeout[.request] : timeout)
            if now >= deadline {
                waiting[descriptor] = nil
                if isSilent { end(arrival) } else { handOver(arrival, isWatched: true) }
            } else {
                nextLook = min(nextLook, deadline)
            }
        }
    }

    private func accept(_ listener: Listener) {
        var storage = sockaddr_storage()
        let descriptor = linux_accept(
            listener.descriptor, &storage, UInt32(MemoryLayout<sockaddr_storage>.size))
        guard descriptor >= 0 else {
            if !isPaused, [EMFILE, ENFILE, ENOBUFS, ENOMEM].contains(errno) {
                for listener in listeners { _ = linux_unwatch(poll, listener.descriptor) }
                isPaused = true
                nextLook = min(nextLook, .now() + Self.pause)
            }
            return
        }
        let address = SocketAddress(storage)
        serverContext.metrics.connections.add()
        serverContext.metrics.accepted.add()
        var arrival = AcceptedConnection(
            descriptor: descriptor, address: address,
            slot: serverContext.counter.enter(address, descriptor: descriptor),
            came: .now(),
            reader: answers.reader(port: listener.port))
        switch arrival.slot.verdict {
        case .admitted, .refusedConnections:
            if serverContext.offersTLS.load(ordering: .acquiring) { arrival.transport = .unknown }
            receive(arrival, isWatched: false)
        case .dropped:
            serverContext.metrics.refusedConnections.add()
            end(arrival)
        }
    }

    /// - Parameter isWatched: Whether the connection is registered with `poll`.
    private func receive(_ arrival: consuming AcceptedConnection, isWatched: Bool) {
        if arrival.transport == .unknown {
            guard let transport = transport(of: &arrival) else { return end(arrival) }
            if transport == .unknown { return wait(arrival, isWatched: isWatched) }
            arrival.transport = transport
            if transport == .plainByChoice {
                serverContext.plainClients.count(1, of: arrival.address)
                if serverContext.refusesPlain.load(ordering: .relaxed) { return refusePlain(arrival) }
            }
        }
        if arrival.transport == .connect { return receiveConnect(arrival, isWatched: isWatched) }
        guard arrival.transport != .tls, arrival.slot.verdict == .admitted else {
            return handOver(arrival, isWatched: isWatched)
        }
        received.clear()
        let descriptor = arrival.descriptor
        var count = 0
        received.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.input) { target in
            count = recv(descriptor, target.baseAddress, target.count, 0)
            return max(0, count)
        }
        guard count > 0 else {
            guard count < 0, errno == EAGAIN || errno == EINTR else { return end(arrival) }
            return wait(arrival, isWatched: isWatched)
        }
        if received.getInteger(at: received.readerIndex) == Self.handshakeRecord, arrival.served == 0,
            let identity = received.withUnsafeReadableBytes({ reservedIdentity(for: $0) })
        {
            arrival.transport = .tls
            arrival.reserved = identity
            arrival.hello = received
            return handOver(arrival, isWatched: isWatched)
        }
        if arrival.transport == .plain, arrival.served == 0, arrival.reader.rest == .nothing,
            received.readableBytesView.starts(with: ConnectParser.prefix)
        {
            // The client sends nothing behind the head until it has the response.
            arrival.transport = .connect
            let outcome = arrival.connect.append(received.readableBytesView).outcome
            return answerConnect(outcome, arrival, isWatched: isWatched)
        }
        _ = arrival.reader.append(received)
        guard arrival.served == 0, let next = answers.give(&arrival) else {
            return handOver(arrival, isWatched: isWatched)
        }
        switch next {
        case .closes: end(arrival)
        case .waits: wait(arrival, isWatched: isWatched)
        case .continues: handOver(arrival, isWatched: isWatched)
        }
    }

    /// Tells TLS, CONNECT and other HTTP apart by the first bytes, without consuming them. Returns nil if the client
    /// has disconnected.
    private func transport(of arrival: inout AcceptedConnection) -> AcceptedConnection.Transport? {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: Self.helloPrefix) { bytes in
            let count = recv(arrival.descriptor, bytes.baseAddress, bytes.count, CInt(MSG_PEEK))
            guard count > 0 else { return count < 0 && (errno == EAGAIN || errno == EINTR) ? .unknown : nil }
            if bytes[0] == Self.handshakeRecord {
                let hello = UnsafeRawBufferPointer(start: bytes.baseAddress, count: count)
                arrival.reserved = reservedIdentity(for: hello)
                return .tls
            }
            let start = bytes[..<min(count, ConnectParser.prefix.count)]
            return ConnectParser.prefix.starts(with: start) ? .connect : .plainByChoice
        }
    }

    private func reservedIdentity(for hello: UnsafeRawBufferPointer) -> ReservedIdentity? {
        let identities = serverContext.reservedIdentities.withLock { $0 }
        return identities.first { $0.isRequested(in: hello) }
    }

    /// Reads a CONNECT request. Once it is accepted, the connection continues like any other with TLS.
    private func receiveConnect(_ arrival: consuming AcceptedConnection, isWatched: Bool) {
        var bytes = [UInt8](repeating: 0, count: Self.input)
        let count = recv(arrival.descriptor, &bytes, bytes.count, CInt(MSG_PEEK))
        guard count > 0 else {
            guard count < 0, errno == EAGAIN || errno == EINTR else { return end(arrival) }
            return wait(arrival, isWatched: isWatched)
        }
        let (outcome, consumed) = arrival.connect.append(bytes[..<count])
        guard recv(arrival.descriptor, &bytes, consumed, 0) == consumed else { return end(arrival) }
        answerConnect(outcome, arrival, isWatched: isWatched)
    }

    private func answerConnect(
        _ outcome: ConnectParser.Outcome, _ arrival: consuming AcceptedConnection, isWatched: Bool
    ) {
        switch outcome {
        case .incomplete: wait(arrival, isWatched: isWatched)
        case .malformed:
            serverContext.metrics.rejected.add(.malformed)
            refuse(arrival, "400 Bad Request", "The request must be CONNECT host:port HTTP/1.1.")
        case .complete(let authority):
            let target = TunnelTarget(authority: authority, secret: arrival.connect.bearerToken)
            guard let certificate = serverContext.tunnels.withLock({ $0 })?.certificate(for: target) else {
                serverContext.metrics.rejected.add(.proxying)
                // dockerd shows only the reason phrase.
                return refuse(
                    arrival, "405 edgenode does not serve \(authority)",
                    "This node is a mirror, not a forward proxy.", headers: "Allow: GET, HEAD\r\n")
            }
            let response = "HTTP/1.1 200 OK\r\n\r\n"
            _ = send(arrival.descriptor, response, response.utf8.count, CInt(MSG_NOSIGNAL))
            arrival.tunnel = Tunnel(target: target, certificate: certificate)
            arrival.reader = tunnelReader(port: arrival.reader.port)
            arrival.transport = .tls
            handOver(arrival, isWatched: isWatched)
        }
    }

    /// Returns a reader that streams every request body, because a tunnel can carry pushes to any path.
    private func tunnelReader(port: Int?) -> RequestReader {
        var limits = serverContext.parserLimits
        limits.isUpload = { _, _ in true }
        var reader = RequestReader(limits: limits)
        reader.port = port
        return reader
    }

    private func refusePlain(_ arrival: AcceptedConnection) {
        refuse(
            arrival, "400 Bad Request",
            "This node accepts only HTTPS: use https://, or set tls.allow_http = true on the node.")
    }

    private func refuse(_ arrival: AcceptedConnection, _ status: String, _ text: String, headers: String = "")
    {
        // Closing a socket with unread data would discard the response.
        var request = [UInt8](repeating: 0, count: 4 * Self.input)
        _ = recv(arrival.descriptor, &request, request.count, 0)
        let response =
            "HTTP/1.1 \(status)\r\nContent-Type: text/plain\r\nConnection: close\r\n\(headers)"
            + "Content-Length: \(text.utf8.count + 1)\r\n\r\n\(text)\n"
        _ = send(arrival.descriptor, response, response.utf8.count, CInt(MSG_NOSIGNAL))
        end(arrival)
    }

    private func wait(_ arrival: AcceptedConnection, isWatched: Bool) {
        if !isWatched, linux_watch(poll, arrival.descriptor, 0) != 0 {
            return arrival.transport.isUndecided ? end(arrival) : handOver(arrival, isWatched: false)
        }
        nextLook = min(nextLook, arrival.came + timeout)
        waiting[arrival.descriptor] = arrival
    }

    private func handOver(_ arrival: AcceptedConnection, isWatched: Bool) {
        if isWatched { _ = linux_unwatch(poll, arrival.descriptor) }
        loops.adopt(arrival, serverContext)
    }

    private func end(_ arrival: AcceptedConnection) {
        close(arrival.descriptor)
        if arrival.transport == .plainByChoice { serverContext.plainClients.count(-1, of: arrival.address) }
        serverContext.metrics.connections.subtract()
        arrival.slot.release()
    }
}
