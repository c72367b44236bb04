/// This node's own membership state: its signed record and its inventory.
///
/// A record with a higher incarnation overrides every suspicion, and only the node itself can sign one. This
/// is how a wrongly suspected member proves that it is alive (SWIM, section 4.2).
package struct LocalMember: Sendable {
    /// The minimum interval between checks for another machine with this node's key.
    private static let lookPause = Duration.seconds(10)

    let credentials: ClusterCredentials
    /// Initially the certificate from the credentials; nil in a cluster with a static member list.
    private(set) var certificate: NodeCertificate?
    package private(set) var record: MemberRecord
    /// This node's inventory.
    package internal(set) var log: InventoryLog
    /// The incarnation to move to after this node was accused or was shown a record of its own that it does
    /// not know.
    private var pending: Incarnation?
    private var nextRefutation = GossipTime()
    private var sentDatagrams: UInt64 = 0
    private var keyUse = DuplicateKeyDetector()
    private var nextLook = GossipTime()

    init(_ configuration: GossipConfiguration, _ credentials: ClusterCredentials, boot: UInt32, epoch: UInt64)
    {
        (self.credentials, certificate) = (credentials, credentials.certificate)
        log = InventoryLog(epoch: epoch)
        record = MemberRecord(
            configuration, credentials, incarnation: Incarnation(boot: boot), inventoryEpoch: epoch)
    }

    var id: NodeID { credentials.id }
    var tag: NodeTag { credentials.tag }
    var certifiedRecord: CertifiedMemberRecord {
        CertifiedMemberRecord(record: record, certificate: certificate)
    }

    /// The time at which a refutation is due.
    var nextWake: GossipTime { pending == nil ? .distantFuture : nextRefutation }

    mutating func sign(
        _ incarnation: Incarnation, isLeaving: Bool = false, _ configuration: GossipConfiguration
    ) {
        if incarnation.boot > record.incarnation.boot { sentDatagrams = 0 }
        record = MemberRecord(
            configuration, credentials, incarnation: incarnation, isLeaving: isLeaving,
            inventoryEpoch: log.epoch)
        _ = keyUse.hear(record)
    }

    /// Returns the counter for the next datagram. No counter is used twice in one boot.
    mutating func countDatagram() -> UInt64 {
        sentDatagrams += 1
        return sentDatagrams
    }

    /// Applies a newer certificate for this node.
    /// - Returns: false for any other certificate.
    mutating func applyCertificate(_ later: NodeCertificate) -> Bool {
        guard let root = credentials.keyring.value.roots?.current, later.node == id,
            later.replaces(certificate),
            (try? later.verify(root: root, cluster: credentials.cluster)) != nil
        else { return false }
        certificate = later
        return true
    }

    // MARK: refutation

    /// Handles an accusation against this node at the given incarnation.
    mutating func accuse(of incarnation: Incarnation) {
        // No member can know an incarnation later than the current one without a record of it.
        if incarnation == record.incarnation { rise(to: incarnation.next) }
    }

    private mutating func rise(to incarnation: Incarnation) {
        pending = max(pending ?? incarnation, incarnation)
    }

    /// Returns the incarnation to sign now, if a refutation is due. It supersedes all accusations and records
    /// seen. At most one is returned per `pause`, whatever the cause.
    mutating func popDueRefutation(now: GossipTime, pause: Duration) -> Incarnation? {
        guard let next = pending, now >= nextRefutation else { return nil }
        pending = nil
        guard next > record.incarnation else { return nil }
        nextRefutation = now + pause
        return next
    }

    // MARK: other machines with this node's key

    /// Returns the addresses of other machines that use this node's key.
    func keyPlaces(now: GossipTime) -> [Endpoint] { keyUse.locations(now: now) }

    /// Handles an unknown record signed with this node's key. It comes either from another machine, or from
    /// an earlier boot before this node lost its disk or was restored from an old backup.
    /// - Returns: the endpoint at which to check for another machine.
    mutating func recall(
        _ other: MemberRecord, _ configuration: GossipConfiguration, now: GossipTime,
        _ effects: inout [GossipEffect]
    ) -> Endpoint? {
        guard let next = record.incarnation(above: other), other.cluster == credentials.cluster,
            other.isSigned
        else { return nil }
        rise(to: next)
        guard other.inventoryEpoch != log.epoch else { return nil }
        // An earlier boot may have left several records, but it does not keep superseding those of this boot.
        if keyUse.hear(other) > 1 { reportCopy(other, now: now, &effects) }
        guard !configuration.endpoints.contains(other.endpoints[0]), now >= nextLook else { return nil }
        nextLook = now + Self.lookPause
        return other.endpoints[0]
    }

    /// Handles a node that has authenticated over TCP with this node's key.
    /// - Returns: false if it was this node itself, reached at another address.
    mutating func handleDuplicate(_ other: MemberRecord, now: GossipTime, _ effects: inout [GossipEffect])
        -> Bool
    {
        guard other.inventoryEpoch != log.epoch else { return false }
        reportCopy(other, now: now, &effects)
        return true
    }

    private mutating func reportCopy(
        _ other: MemberRecord, now: GossipTime, _ effects: inout [GossipEffect]
    ) {
        let location = other.endpoints[0]
        guard keyUse.share(at: [location], now: now) else { return }
        let alarm =
            "another machine, at \(location), uses this node's key \(id): \(DuplicateKeyDetector.remedy)"
        effects.append(.event(.alarm(alarm)))
    }
}

extension MemberRecord {
    /// Creates and signs a record for this node.
    fileprivate init(
        _ configuration: GossipConfiguration, _ credentials: ClusterCredentials, incarnation: Incarnation,
        isLeaving: Bool = false, inventoryEpoch: UInt64
    ) {
        self.init(
            cluster: credentials.cluster, incarnation: incarnation, isLeaving: isLeaving,
            protocols: configuration.protocols, endpoints: configuration.endpoints,
            inventoryEpoch: inventoryEpoch, software: configuration.software,
            extra: configuration.recordExtra, key: credentials.key)
    }
}
