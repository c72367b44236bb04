/// This node's state for another member.
package struct Member: Sendable {
    /// How long an unreachable member stays in member listings.
    static let shownWhenGone = Duration.seconds(7 * 86_400)
    /// How long an unreachable member stays listed if another node has its address.
    static let shownWhenReplaced = Duration.seconds(600)
    /// How long a revoked member stays listed: long enough for the operator to see it go, but too short for
    /// an alert to report it as down.
    static let shownWhenExcluded = Duration.seconds(60)

    package let tag: NodeTag
    package internal(set) var certifiedRecord: CertifiedMemberRecord
    /// The address at which this node reaches the member.
    private(set) var endpoint: Endpoint
    /// The source of the member's beacon, if that is not an advertised address and the advertised one has not worked
    /// since.
    private(set) var foundAt: Endpoint?
    /// Whether the member has answered a ping at `endpoint` since it became reachable.
    var hasAnsweredAtEndpoint = false
    /// Whether the member has answered at the address of a seed.
    var hasAnsweredAsSeed = false
    var admission: Trust.Admission
    /// At least the record's incarnation; higher if a newer record is known to exist but has not arrived.
    package var incarnation: Incarnation
    package var status = MemberView.State.alive
    /// The time at which the member became unreachable, or nil while it is reachable.
    var gone: GossipTime?
    var history: MemberHistory
    /// The time of the last attempt to contact the member while it was dead.
    var lastRetry: GossipTime?
    /// Whether the member was forgotten. Its position then has the status `left` until a new member takes it.
    var isVacant = false
    var suspicion: Suspicion?
    /// Whether this node declared the member dead during this boot and has received neither a message nor a
    /// new record from it since.
    var wasDeclaredDead = false

    package var link: DatagramLink
    var tunnel = DatagramTunnel()
    /// Limits the signature checks for records that this member sends.
    var recordBudget = RateBudget()
    var proximity = ProximityEstimate()
    /// The time of the last contact, by datagram or over TCP.
    var lastHeard: GossipTime?
    /// The time of the last datagram on either path, and of the last one over UDP.
    var lastDatagram: GossipTime?
    var lastUDPDatagram: GossipTime?
    var keyUse = DuplicateKeyDetector()
    /// Whether a membership sync was started because the member did not respond at first; it may not have
    /// known this node.
    var isIntroduced = false
    /// The time of the last membership sync started because the member knew more than this node.
    var metForNews: GossipTime?
    package internal(set) var inventory: MemberInventory

    /// - Parameter locations: this node's own addresses.
    init(
        tag: NodeTag, certifiedRecord: CertifiedMemberRecord, admission: Trust.Admission,
        history: MemberHistory, from locations: [Endpoint]
    ) {
        self.tag = tag
        self.history = history
        self.certifiedRecord = certifiedRecord
        endpoint = certifiedRecord.record.endpoint(from: locations)
        self.admission = admission
        incarnation = certifiedRecord.record.incarnation
        if certifiedRecord.record.isLeaving { status = .left }
        link = DatagramLink(node: certifiedRecord.record.node, boot: certifiedRecord.record.incarnation.boot)
        inventory = MemberInventory(epoch: certifiedRecord.record.inventoryEpoch)
    }

    /// Applies a newer record.
    mutating func renew(
        _ certifiedRecord: CertifiedMemberRecord, _ admission: Trust.Admission, from locations: [Endpoint]
    ) {
        let record = certifiedRecord.record
        if record.endpoints != self.certifiedRecord.record.endpoints { foundAt = nil }
        (self.certifiedRecord, self.admission) = (certifiedRecord, admission)
        selectEndpoint(from: locations)
        incarnation = max(incarnation, record.incarnation)
        if record.incarnation.boot > link.boot { link.begin(boot: record.incarnation.boot) }
        if record.inventoryEpoch != inventory.log.epoch {
            inventory = MemberInventory(epoch: record.inventoryEpoch)
        }
        wasDeclaredDead = false
    }

    /// Reselects the member's endpoint from its addresses.
    mutating func selectEndpoint(from locations: [Endpoint]) {
        let selected = foundAt ?? certifiedRecord.record.endpoint(from: locations)
        if selected != endpoint { (endpoint, hasAnsweredAtEndpoint) = (selected, false) }
    }

    /// - Parameter found: the address to use instead of the advertised one, or nil to return to that.
    mutating func locate(at found: Endpoint?, from locations: [Endpoint]) {
        foundAt = found
        selectEndpoint(from: locations)
    }

    var node: NodeID { certifiedRecord.record.node }
    var isReached: Bool { status == .alive || status == .suspect }
}

extension MemberView {
    init(_ member: Member, now: GossipTime) {
        self.init(
            node: member.node, name: member.certifiedRecord.record.name,
            isParent: member.certifiedRecord.record.isParent,
            names: member.certifiedRecord.record.names, endpoint: member.endpoint,
            zone: member.admission.zone,
            roles: member.admission.roles, state: member.status, incarnation: member.incarnation,
            software: member.certifiedRecord.record.software,
            protocols: member.certifiedRecord.record.protocols,
            expires: member.admission.expires, roundTrip: member.proximity.roundTrip,
            inventoryCount: member.inventory.log.ids.count,
            inventorySequence: member.inventory.log.sequence,
            silence: member.lastUDPDatagram.map { now - $0 },
            isTunneled: member.isReached && member.tunnel.isOpen, keyPlaces: member.keyUse.locations(now: now)
        )
    }
}
