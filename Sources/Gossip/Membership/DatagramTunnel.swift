/// The way that a datagram takes between two members.
enum DatagramPath: Equatable, Sendable {
    case udp(Endpoint)
    case tunnel
}

/// The state of the tunnel that carries datagrams to one member over TCP while UDP does not work
/// (Sources/Gossip/wire-formats.md).
struct DatagramTunnel: Sendable {
    private enum State {
        case closed
        /// A ping was repeated on both paths, and the first ack decides.
        case onTrial
        case open
    }

    /// The maximum number of unanswered exchanges. Further datagrams wait, and travel together.
    private static let exchangeLimit = 4
    /// How long an ack over UDP outweighs the member's report that UDP is blocked, which may be older.
    private static let udpConfidence = Duration.seconds(2)
    /// How long no tunnel is tried after the member has not understood one, unless it restarts.
    private static let unsupportedPause = Duration.seconds(600)

    private var state = State.closed
    private var queue: [[UInt8]] = []
    private var exchanges = 0
    private var trustsUDPUntil = GossipTime()
    private var unsupported = (boot: UInt32(0), until: GossipTime())

    /// Whether datagrams go through the tunnel by default.
    var isOpen: Bool { state == .open }

    /// - Returns: false if a trial is unnecessary or pointless, or the previous one has not ended.
    mutating func beginTrial(boot: UInt32, now: GossipTime) -> Bool {
        guard !isOpen, exchanges == 0, boot != unsupported.boot || now >= unsupported.until else {
            return false
        }
        state = .onTrial
        return true
    }

    mutating func noteAck(via path: DatagramPath, now: GossipTime) {
        switch path {
        case .udp: (state, trustsUDPUntil) = (.closed, now + Self.udpConfidence)
        case .tunnel: if state == .onTrial { state = .open }
        }
    }

    /// Follows the member's finding that UDP is blocked. A round trip needs both directions, so the finding
    /// holds for both nodes.
    mutating func noteBlockedAtPeer(now: GossipTime) {
        if now >= trustsUDPUntil { state = .open }
    }

    /// Queues a datagram, or drops it if the queue is full, as a congested network would.
    mutating func enqueue(_ datagram: [UInt8]) {
        if queue.count < DatagramBatch.limit { queue.append(datagram) }
    }

    /// Removes the queued datagrams.
    mutating func takeBatch() -> DatagramBatch {
        defer { queue = [] }
        return DatagramBatch(isUDPBlocked: isOpen, datagrams: queue)
    }

    /// Returns the request of the next exchange, or nil if there is nothing to send or it must wait.
    mutating func beginExchange() -> DatagramBatch? {
        guard !queue.isEmpty, exchanges < Self.exchangeLimit else { return nil }
        exchanges += 1
        return takeBatch()
    }

    mutating func endExchange() { exchanges -= 1 }

    /// Returns to UDP because TCP has failed too.
    mutating func close() { (state, queue) = (.closed, []) }

    /// Returns to UDP because the member runs a version without tunnels.
    mutating func closeUnsupported(boot: UInt32, now: GossipTime) {
        close()
        unsupported = (boot, now + Self.unsupportedPause)
    }
}
