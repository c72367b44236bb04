/// The datagram state between this node and one member: keys, replay window and rate limit.
package struct DatagramLink: Sendable {
    /// The keys for one boot of each of the two nodes.
    struct Keys: Sendable {
        let ownBoot: UInt32
        let theirBoot: UInt32
        let send: DatagramKey
        let receive: DatagramKey
    }

    private let node: NodeID
    /// The boot number of the member's last authentic datagram, or of its record if that is higher.
    private(set) var boot: UInt32
    package var replay = ReplayWindow()
    private var budget = RateBudget()
    /// The sequence number of this node's inventory head that was last sent to the member; nil forces a
    /// resend.
    var sentSequence: UInt64?
    /// The X25519 secret of the pair, computed on first use.
    private var shared: [UInt8]?
    private var keys: Keys?

    init(node: NodeID, boot: UInt32) { (self.node, self.boot) = (node, boot) }

    /// Returns whether a datagram is neither from an earlier boot nor a replay.
    func isNew(_ head: DatagramHeader) -> Bool {
        head.boot > boot || head.boot == boot && replay.accepts(head.counter)
    }

    mutating func hasRoom(rate: Int, now: GossipTime) -> Bool { budget.hasRoom(rate: rate, now: now) }

    /// Records an authenticated datagram.
    mutating func accept(_ head: DatagramHeader, rate: Int, now: GossipTime) {
        _ = budget.consume(rate: rate, now: now)
        if head.boot > boot { begin(boot: head.boot) }
        replay.note(head.counter)
    }

    /// Resets the link after the member restarted: its counters start over, and it has lost the state sent to
    /// it.
    mutating func begin(boot: UInt32) {
        self.boot = boot
        replay = ReplayWindow()
        sentSequence = nil
    }

    /// - Parameter theirBoot: a boot number of the member. Only the keys of the current boot are cached, so
    ///   that an unauthenticated boot number cannot evict them.
    /// - Returns: nil if the member's key is invalid.
    mutating func keys(theirBoot: UInt32, _ own: LocalMember, _ configuration: GossipConfiguration) -> Keys? {
        let ownBoot = own.record.incarnation.boot
        if let keys, keys.theirBoot == theirBoot, keys.ownBoot == ownBoot { return keys }
        guard let made = makeKeys(ownBoot: ownBoot, theirBoot: theirBoot, own.credentials, configuration)
        else { return nil }
        if theirBoot == boot { keys = made }
        return made
    }

    private mutating func makeKeys(
        ownBoot: UInt32, theirBoot: UInt32, _ own: ClusterCredentials, _ configuration: GossipConfiguration
    ) -> Keys? {
        guard configuration.sealsDatagrams else {
            return Keys(ownBoot: ownBoot, theirBoot: theirBoot, send: .unprotected, receive: .unprotected)
        }
        shared = shared ?? configuration.memo?.shared(own.key, node) ?? own.key.sharedSecret(with: node)
        guard let shared else { return nil }
        return Keys(
            ownBoot: ownBoot, theirBoot: theirBoot,
            send: DatagramKey(
                shared: shared, secret: own.secret, cluster: own.cluster, sender: own.id, senderBoot: ownBoot,
                receiver: node, receiverBoot: theirBoot),
            receive: DatagramKey(
                shared: shared, secret: own.secret, cluster: own.cluster, sender: node, senderBoot: theirBoot,
                receiver: own.id, receiverBoot: ownBoot))
    }
}
