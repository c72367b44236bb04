/// Authenticates and decodes incoming datagrams. Datagrams from non-members are dropped before any expensive
/// work.
struct DatagramReceiver: Sendable {
    struct Opened {
        /// The sender's position.
        let sender: Int
        let boot: UInt32
        let messages: [GossipMessage]
    }

    private(set) var drops = DatagramDrops()

    /// - Returns: nil if the datagram was dropped; `drops` counts the reason.
    mutating func open(_ datagram: [UInt8], _ cluster: inout ClusterView) -> Opened? {
        let rate = cluster.configuration.datagramRate
        // Do no curve operation or signature check for an unknown sender.
        guard let head = DatagramHeader(datagram) else { return drop(\.malformed) }
        guard let sender = cluster.position(of: head.sender) else { return drop(\.strange) }
        guard cluster[sender].link.isNew(head) else { return drop(\.replayed) }
        guard cluster[sender].status != .left || head.boot > cluster[sender].link.boot,
            cluster.isAdmitted(sender)
        else { return drop(\.refused) }
        // Only authentic datagrams count against the rate limit, so forged ones cannot silence a member.
        guard cluster[sender].link.hasRoom(rate: rate, now: cluster.now) else { return drop(\.flooding) }
        guard let bytes = cluster.open(datagram, head, from: sender) else { return drop(\.forged) }
        cluster[sender].link.accept(head, rate: rate, now: cluster.now)
        (cluster[sender].lastHeard, cluster[sender].lastDatagram) = (cluster.now, cluster.now)
        guard let messages = try? GossipMessage.decode(bytes) else { return drop(\.malformed) }
        return Opened(sender: sender, boot: head.boot, messages: messages)
    }

    /// - Returns: nil unless the datagram is an authentic beacon. That of another cluster counts as malformed.
    mutating func openBeacon(_ datagram: [UInt8], from source: Endpoint, _ cluster: ClusterView) -> (
        beacon: Beacon, endpoint: Endpoint
    )? {
        let opened = Beacon.open(datagram, from: source, secret: cluster.own.credentials.secret)
        if opened == nil { drops.malformed += 1 }
        return opened
    }

    private mutating func drop(_ reason: WritableKeyPath<DatagramDrops, UInt64>) -> Opened? {
        drops[keyPath: reason] += 1
        return nil
    }

    /// Counts a member's message that was skipped because it exceeded a limit.
    mutating func noteFlooding() { drops.flooding += 1 }
}
