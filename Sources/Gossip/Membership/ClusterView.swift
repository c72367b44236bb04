import struct FoundationEssentials.Date

/// The state shared by the gossip components: the members, the links to them, and the current time.
///
/// A member's position is its index in `members`. It never changes, but a new member may take the position of a
/// forgotten one. No code iterates in hash table order, so a run is reproducible from its seed.
package struct ClusterView: Sendable {
    /// A member became reachable, or became unreachable because it died, left or was excluded.
    struct Change {
        let position: Int
        let isReached: Bool
    }

    // The context of the input being processed.
    package private(set) var now: GossipTime
    /// The trusted wall-clock time.
    private(set) var trusted: Date
    var random: GossipRandom
    /// The effects of the current input, in execution order.
    package var effects: [GossipEffect] = []

    package internal(set) var configuration: GossipConfiguration
    package internal(set) var own: LocalMember
    package var trust: Trust
    package private(set) var members: [Member] = []
    private var positions: [NodeTag: Int] = [:]
    private var vacancies: [Int] = []
    var former = FormerMembers()
    /// The positions of the alive or suspected members, and of only the suspected ones, in ascending order.
    private(set) var reached: [Int] = []
    private(set) var suspects: [Int] = []
    /// The positions of the reachable members in this node's zone, and in other zones, in ascending order.
    private(set) var near: [Int] = []
    private(set) var far: [Int] = []
    /// Whether any member, reachable or not, is in another zone.
    private var hasOtherZones = false
    /// The latest round-trip time to each other zone. Used only for lookups.
    var zoneRoundTrips: [Zone: Duration] = [:]
    private var changes: [Change] = []

    /// The pending broadcasts for this node's zone, and those for other zones.
    private var news = BroadcastQueue()
    private var remoteUpdates = BroadcastQueue()
    private var nextRound: GossipTime
    private var nextFarRound: GossipTime
    /// The number of the last ping, shared by all components that send pings.
    private var lastNumber: UInt32
    var exchanges = PendingExchanges()
    /// The members whose tunnels may have datagrams to send after the current input.
    var dueTunnels: [NodeTag] = []

    /// Whether state that must survive a restart has changed.
    var hasUnsavedChanges = true
    /// Whether those changes include a member or an address that this node would not find after a restart.
    var hasUnsavedMembers = false
    /// Whether a newer revocation list is in effect. It is persisted and sent to other members before
    /// anything else.
    var hasNewRevocations = false

    init(
        _ configuration: GossipConfiguration, own: LocalMember, trust: Trust, lastNumber: UInt32,
        now: GossipTime,
        trusted: Date, random: GossipRandom
    ) {
        (self.configuration, self.own, self.lastNumber) = (configuration, own, lastNumber)
        self.trust = trust
        self.trust.memo = configuration.memo
        (self.now, self.trusted, self.random) = (now, trusted, random)
        (nextRound, nextFarRound) = (now + configuration.gossipInterval, now)
    }

    /// Prepares for processing an input.
    package mutating func begin(now: GossipTime, trusted: Date, random: GossipRandom) {
        (self.now, self.trusted, self.random) = (now, trusted, random)
        effects.removeAll(keepingCapacity: true)
    }

    mutating func report(_ event: GossipEvent) { effects.append(.event(event)) }

    // MARK: members

    /// Does not use `_read`: with Swift 6.3 the caller may use a part of the member after the coroutine has
    /// freed it.
    package subscript(position: Int) -> Member {
        @inline(__always) get { members[position] }
        _modify { yield &members[position] }
    }

    package func position(of tag: NodeTag) -> Int? { positions[tag] }

    func position(of node: NodeID) -> Int? { positions[own.credentials.secret.tag(of: node)] }

    /// Returns the latest known certified record of a node.
    func certifiedRecord(of node: NodeID) -> CertifiedMemberRecord? {
        position(of: node).map { members[$0].certifiedRecord }
    }

    var memberCount: Int { positions.count }

    /// The positions of all members, without the vacant ones.
    var known: [Int] { members.indices.filter { !members[$0].isVacant } }

    mutating func add(_ member: Member) {
        let position = vacancies.popLast() ?? members.count
        if position == members.count { members.append(member) } else { members[position] = member }
        positions[member.tag] = position
        set(member.status, of: position)
    }

    /// Removes an unreachable member.
    mutating func vacate(_ position: Int) {
        set(.left, of: position)
        members[position].isVacant = true
        members[position].inventory = MemberInventory(epoch: 0)
        positions[members[position].tag] = nil
        vacancies.append(position)
    }

    /// Changes a member's status. Components with per-member state learn of the change through `drainChanges`.
    mutating func set(_ status: MemberView.State, of position: Int) {
        members[position].status = status
        if status != .suspect {
            members[position].suspicion = nil
            news.drop(.accusation, about: members[position].tag)
            remoteUpdates.drop(.accusation, about: members[position].tag)
        }
        suspects.set(position, isIn: status == .suspect)
        let isReached = members[position].isReached
        members[position].gone = isReached ? nil : members[position].gone ?? now
        members[position].history.set(isReached: isReached, now: now)
        if !isReached {
            members[position].hasAnsweredAtEndpoint = false
            members[position].locate(at: nil, from: configuration.endpoints)
        }
        let isNear = isNear(position)
        near.set(position, isIn: isReached && isNear)
        far.set(position, isIn: isReached && !isNear)
        hasOtherZones = hasOtherZones || !isNear
        if reached.set(position, isIn: isReached) {
            changes.append(Change(position: position, isReached: isReached))
            // The saved history must tell which members were reachable last.
            hasUnsavedChanges = true
        }
    }

    /// Returns the reachability changes since the last call.
    mutating func drainChanges() -> [Change] {
        defer { changes = [] }
        return changes
    }

    /// Picks up to `count` distinct reachable members at random.
    /// - Parameter group: the members to pick from, or nil for all.
    mutating func pick(
        _ count: Int, besides other: Int? = nil, isAlive: Bool = false, among group: [Int]? = nil
    ) -> [Int] {
        let reached = group ?? reached
        func fits(_ position: Int) -> Bool {
            position != other && (!isAlive || members[position].status == .alive)
        }
        guard !reached.isEmpty else { return [] }
        var picked: [Int] = []
        // Random sampling is cheaper than shuffling for a large group; a small group is scanned in full.
        if reached.count > count * 4 {
            for _ in 0..<count * 8 where picked.count < count {
                let candidate = reached[Int.random(in: reached.indices, using: &random)]
                if fits(candidate), !picked.contains(candidate) { picked.append(candidate) }
            }
            return picked
        }
        return Array(reached.filter(fits).shuffled(using: &random).prefix(count))
    }

    /// The earliest time at which a suspicion expires, a gossip round is due, or a TCP request times out.
    var nextWake: GossipTime {
        let deadlines = suspects.lazy.compactMap { members[$0].suspicion?.deadline }
        var wake = exchanges.nextWake
        if !news.isEmpty, !near.isEmpty { wake = min(wake, nextRound) }
        if !remoteUpdates.isEmpty, !far.isEmpty { wake = min(wake, nextFarRound) }
        return deadlines.reduce(wake, min)
    }

    // MARK: updates

    /// Queues a message for broadcast. It is retransmitted often enough to reach every member with high
    /// probability; the count grows with the logarithm of the group size (SWIM, section 4.1).
    /// - Parameter isFirstHand: other nodes may not know the update yet.
    mutating func spread(_ message: GossipMessage, _ key: BroadcastQueue.Key, isFirstHand: Bool = false) {
        func times(_ group: [Int]) -> Int {
            4 * Int(Double(group.count + 2).decimalLogarithm.rounded(.up))
        }
        news.add(message, key, times: times(near))
        let author = key.topic == .accusation ? key.by : key.about
        guard hasOtherZones, isFirstHand || tellsOtherZones(newsOf: author) else { return }
        remoteUpdates.add(message, key, times: times(far))
    }

    func accusation(of position: Int, by accuser: NodeTag) -> GossipMessage {
        .accusation(members[position].tag, members[position].incarnation, accuser: accuser)
    }

    /// Broadcasts that the inventory of a member, or of this node, has reached `sequence`.
    mutating func spreadHint(of tag: NodeTag, _ sequence: UInt64) {
        spread(.headHint(tag, UInt32(truncatingIfNeeded: sequence)), .init(topic: .head, about: tag))
    }

    /// Signs and broadcasts this node's record with a new incarnation.
    mutating func renewOwnRecord(_ incarnation: Incarnation, isLeaving: Bool = false) {
        own.sign(incarnation, isLeaving: isLeaving, configuration)
        hasUnsavedChanges = true
        spread(.certifiedRecord(own.certifiedRecord), .init(topic: .certifiedRecord, about: own.tag))
    }

    /// Sends pending updates to a few members in each round. Updates are also piggybacked on all other
    /// datagrams.
    mutating func gossip() {
        if now >= nextRound {
            nextRound = now + configuration.gossipInterval
            for position in news.isEmpty ? [] : pick(configuration.fanout, among: near) where !news.isEmpty {
                send([], to: position)
            }
        }
        if now >= nextFarRound, !remoteUpdates.isEmpty, !far.isEmpty {
            nextFarRound = now + configuration.farGossipInterval
            for _ in 0..<configuration.farFanout where !remoteUpdates.isEmpty {
                if let position = pickGateway() { send([], to: position) }
            }
        }
    }

    // MARK: datagrams

    mutating func nextNumber() -> UInt32 {
        lastNumber &+= 1
        return lastNumber
    }

    /// Sends messages, and piggybacks pending updates and this node's inventory head if the member lacks it.
    /// - Parameter path: nil for the path that currently works.
    mutating func send(_ messages: [GossipMessage], to position: Int, via path: DatagramPath? = nil) {
        var bytes: [UInt8] = []
        func hasRoom(_ more: [UInt8]) -> Bool { bytes.count + more.count <= DatagramHeader.messageLimit }
        for message in messages {
            let encoded = message.encoded
            if !hasRoom(encoded) {
                seal(bytes, to: position, via: path)
                bytes = []
            }
            bytes += encoded
        }
        if members[position].link.sentSequence != own.log.sequence {
            let head = own.log.head.encoded
            if hasRoom(head) {
                bytes += head
                members[position].link.sentSequence = own.log.sequence
            }
        }
        let space = DatagramHeader.messageLimit - bytes.count
        bytes += isNear(position) ? news.dequeue(space: space) : remoteUpdates.dequeue(space: space)
        guard !bytes.isEmpty else { return }
        if hasRoom(configuration.trailer) { bytes += configuration.trailer }
        seal(bytes, to: position, via: path)
    }

    /// Sends one datagram that contains exactly these messages.
    mutating func seal(_ messages: [UInt8], to position: Int, via path: DatagramPath? = nil) {
        let boot = members[position].link.boot
        guard let key = members[position].link.keys(theirBoot: boot, own, configuration)?.send else {
            return
        }
        let datagram = key.seal(
            messages, sender: own.tag, boot: own.record.incarnation.boot, counter: own.countDatagram(),
            random: random.bytes(16))
        transmit(datagram, to: position, via: path)
    }

    /// Decrypts a member's datagram. Returns nil unless that member sealed it for this node's current boot.
    mutating func open(_ datagram: [UInt8], _ head: DatagramHeader, from position: Int) -> [UInt8]? {
        members[position].link.keys(theirBoot: head.boot, own, configuration)?.receive.open(datagram)
    }

    // MARK: exchanges over TCP

    /// - Parameter node: the node expected at the endpoint, or nil to accept any member.
    mutating func exchange(
        _ request: [UInt8], for purpose: PendingExchanges.Purpose, at endpoint: Endpoint,
        expecting node: NodeID?
    ) {
        let token = exchanges.begin(purpose, now: now)
        effects.append(.exchange(token: token, with: endpoint, expecting: node, request))
    }
}
