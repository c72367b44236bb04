/// The failure detector: pings one member each second, indirectly through others if necessary (SWIM, section
/// 3.1). The load on a node therefore does not grow with the cluster, and a single bad path causes no
/// accusation.
///
/// Each zone monitors its own members and reports their failures. Only a few probes cross zones, regardless
/// of the number of members, until one fails; then remote members are probed as often as local ones.
package struct Prober: Sendable {
    package enum Failure: Equatable {
        /// The member may not know this node yet and ignores unknown senders, so a membership sync is needed
        /// first.
        case unmet(Int)
        case unanswered(Int)
    }

    private struct Probe: Sendable {
        let target: Int
        let isRemote: Bool
        let number: UInt32
        let sent: GossipTime
        /// The time at which indirect probes start, and the time at which the probe fails.
        let timeout: GossipTime
        let deadline: GossipTime
        /// The target's boot number, for which the ping was encrypted.
        let boot: UInt32
        /// Whether the target may not have known this node when the ping was sent.
        let isFirstContact: Bool
        var isIndirect = false
        /// The number of helpers that have not even sent a nack.
        var silentHelpers = 0
    }

    /// An indirect probe on behalf of another member.
    private struct Relay: Sendable {
        let number: UInt32
        let requester: Int
        let requesterNumber: UInt32
        let nackAt: GossipTime
        let until: GossipTime
        var isNacked = false
    }

    private static let relayLimit = 256
    /// The maximum number of concurrent probes of other zones, whose responses may take longer than the probe
    /// interval.
    private static let farLimit = 3

    /// The positions of the members left to probe in this round; the last is next.
    private var ring: [Int] = []
    /// Like `ring`, with one member of each other zone.
    private var farRing: [Int] = []
    /// Members of other zones to probe without delay; the last is next.
    private var urgent: [Int] = []
    private var nextProbe: GossipTime
    private var nextFar: GossipTime
    /// The probes in flight, at most one of them in this node's zone.
    private var probes: [Probe] = []
    private var relays: [Relay] = []
    /// Lifeguard's local health multiplier (section IV.A); 0 is healthy. A node that misses responses may
    /// itself be at fault, so it extends its timeouts and makes fewer false accusations.
    package private(set) var health = 0
    /// Limits how fast accusations degrade `health` to the rate at which acks restore it.
    private var accusations = RateBudget()

    package init(firstProbe: GossipTime) { (nextProbe, nextFar) = (firstProbe, firstProbe) }

    var nextWake: GossipTime {
        var wake = nextProbe
        for probe in probes { wake = min(wake, probe.isIndirect ? probe.deadline : probe.timeout) }
        for relay in relays { wake = min(wake, relay.isNacked ? relay.until : relay.nackAt) }
        return wake
    }

    // MARK: choosing probe targets

    /// Adds a newly reachable member to the current round, at an index that differs between observers (SWIM,
    /// section 4.3). For another zone, one member is enough to measure the round-trip time.
    mutating func add(_ position: Int, _ cluster: ClusterView) {
        guard cluster.isNear(position) else {
            if cluster.roundTrip(to: position) == nil,
                !urgent.contains(where: { cluster.areNeighbours($0, position) })
            {
                urgent.append(position)
            }
            return
        }
        guard !ring.contains(position) else { return }
        let location =
            mixed(cluster[position].tag.rawValue ^ cluster.own.tag.rawValue) % UInt64(ring.count + 1)
        ring.insert(position, at: Int(location))
    }

    mutating func remove(_ position: Int) {
        ring.removeAll { $0 == position }
        farRing.removeAll { $0 == position }
        urgent.removeAll { $0 == position }
    }

    /// Picks targets round-robin, so that each member is probed within two rounds (SWIM, section 4.3). A
    /// suspect that this node has not probed itself comes first.
    private mutating func nextTarget(_ cluster: ClusterView) -> Int? {
        if let untried = untried(cluster, isRemote: false) { return untried }
        while true {
            if ring.isEmpty { ring = Self.newRing(cluster) }
            guard let next = ring.popLast() else { return nil }
            if cluster[next].isReached { return next }
        }
    }

    private func untried(_ cluster: ClusterView, isRemote: Bool) -> Int? {
        cluster.suspects.first { position in
            cluster[position].suspicion?.ownProbeFailed == false && cluster.isNear(position) != isRemote
                && !probes.contains { $0.target == position }
        }
    }

    /// Returns the member of another zone to probe now, if any.
    private mutating func nextFarTarget(_ cluster: inout ClusterView) -> Int? {
        guard !cluster.far.isEmpty, probes.count(where: \.isRemote) < Self.farLimit else { return nil }
        if let next = untried(cluster, isRemote: true) ?? urgent.popLast() { return next }
        guard cluster.now >= nextFar else { return nil }
        let interval = cluster.configuration.farProbeInterval * (cluster.near.count + 1)
        nextFar = cluster.now + interval * Double.random(in: 0.75..<1.25, using: &cluster.random)
        if farRing.isEmpty { farRing = cluster.pickOfEachZone() }
        return farRing.popLast()
    }

    /// Builds a round of probes in reverse order. At wall-clock second s, the node of rank r starts at rank r
    /// + 1 + s among all tags. If clocks agree, each member is probed by another one every second, whereas
    /// random order makes one in a hundred wait five times as long. If clocks disagree, the ring is as good
    /// as a shuffled one.
    private static func newRing(_ cluster: ClusterView) -> [Int] {
        guard !cluster.near.isEmpty else { return [] }
        let order = cluster.near.sorted { cluster[$0].tag < cluster[$1].tag }
        let above = order.firstIndex { cluster.own.tag < cluster[$0].tag } ?? 0
        let start = (above + Int(cluster.trusted.seconds % UInt64(order.count))) % order.count
        return (order[start...] + order[..<start]).reversed()
    }

    // MARK: this node's probes

    /// Starts the next probe if one is due.
    package mutating func begin(_ cluster: inout ClusterView) {
        guard cluster.now >= nextProbe else { return }
        let interval = cluster.configuration.probeInterval
        // After a stall, catch up by one round, not by many.
        nextProbe = max(nextProbe + interval, cluster.now + interval / 2)
        if let target = nextFarTarget(&cluster) {
            // Responses queue behind other traffic on a slow WAN link.
            let timeout = max(
                cluster.configuration.probeTimeout * 3, (cluster.roundTrip(to: target) ?? .zero) * 2)
            probe(target, isRemote: true, timeout: timeout, deadline: timeout * 2, &cluster)
        }
        guard !probes.contains(where: { !$0.isRemote }), let target = nextTarget(cluster) else { return }
        let timeout = cluster.configuration.probeTimeout * (health + 1)
        probe(target, isRemote: false, timeout: timeout, deadline: interval * (health + 1), &cluster)
    }

    private mutating func probe(
        _ target: Int, isRemote: Bool, timeout: Duration, deadline: Duration, _ cluster: inout ClusterView
    ) {
        let number = cluster.nextNumber()
        probes.append(
            Probe(
                target: target, isRemote: isRemote, number: number, sent: cluster.now,
                timeout: cluster.now + timeout,
                deadline: cluster.now + deadline, boot: cluster[target].link.boot,
                isFirstContact: Self.isFirstContact(with: target, cluster)))
        // Each probe exchanges the inventory heads of both nodes, which repairs lost updates.
        cluster[target].link.sentSequence = nil
        var messages = [.ping(number)] + cluster.hints(for: target)
        // Notify a suspect as early as possible, so that it can refute the suspicion (Lifeguard's buddy
        // system).
        if cluster[target].status == .suspect {
            messages.append(cluster.accusation(of: target, by: cluster.own.tag))
        }
        cluster.send(messages, to: target)
        cluster.tryUDP(ping: number, to: target)
    }

    /// A recent sync over TCP does not show that a member knows this node, because a ping can overtake the reply.
    /// An older one does, and excusing a probe would then delay the detection of a crash by a whole round.
    private static func isFirstContact(with target: Int, _ cluster: ClusterView) -> Bool {
        guard cluster[target].lastDatagram == nil else { return false }
        guard let synced = cluster[target].lastHeard else { return true }
        return cluster.now - synced < cluster.configuration.probeInterval * 2
    }

    /// Handles the timeouts of this node's probes and of relayed probes.
    /// - Returns: a probe that has failed, if any.
    package mutating func follow(_ cluster: inout ClusterView) -> Failure? {
        followRelays(&cluster)
        for index in probes.indices where !probes[index].isIndirect && cluster.now >= probes[index].timeout {
            Self.probeIndirectly(&probes[index], &cluster)
            cluster.tryTunnel(ping: probes[index].number, to: probes[index].target)
        }
        guard let index = probes.firstIndex(where: { cluster.now >= $0.deadline }) else { return nil }
        let probe = probes.remove(at: index)
        let target = cluster[probe.target]
        // The target has restarted since, so it could not have responded.
        guard probe.boot == target.link.boot else { return nil }
        if probe.isRemote { probeNeighbors(probe.target, cluster) }
        if target.isReached, probe.isFirstContact, !target.isIntroduced {
            cluster[probe.target].isIntroduced = true
            return .unmet(probe.target)
        }
        // Loss on a WAN link says nothing about this node's health, so ignore it if there are local members
        // to probe.
        if !probe.isRemote || cluster.near.isEmpty {
            // If helpers did not even send a nack, this node itself may be at fault.
            health = min(cluster.configuration.healthLimit, health + (probe.silentHelpers > 0 ? 2 : 1))
        }
        return target.isReached ? .unanswered(probe.target) : nil
    }

    /// Probes the other members of a remote zone after one of them failed to respond, since the whole zone
    /// may be down.
    private mutating func probeNeighbors(_ position: Int, _ cluster: ClusterView) {
        urgent += cluster.far.filter {
            $0 != position && cluster.areNeighbours($0, position) && !urgent.contains($0)
        }
        nextFar = cluster.now
    }

    /// Probes the other members of a remote zone after the tunnel to one of them has opened, since a firewall
    /// probably blocks them all. Routine probes would take many minutes to reach each of them.
    mutating func noteTunnel(to position: Int, _ cluster: ClusterView) {
        urgent += cluster.far.filter {
            cluster.areNeighbours($0, position) && !cluster[$0].tunnel.isOpen && !urgent.contains($0)
        }
    }

    private static func probeIndirectly(_ probe: inout Probe, _ cluster: inout ClusterView) {
        let count = cluster.configuration.indirectProbes
        let helpers = cluster.pick(count, besides: probe.target, isAlive: true)
        probe.isIndirect = true
        probe.silentHelpers = helpers.count
        for helper in helpers {
            cluster.send([.pingRequest(probe.number, target: cluster[probe.target].tag)], to: helper)
        }
    }

    /// Lowers the local health after an accusation, since this node may be slow.
    mutating func noteAccusation(_ cluster: ClusterView) {
        guard accusations.consume(rate: 1, now: cluster.now) else { return }
        health = min(cluster.configuration.healthLimit, health + 1)
    }

    /// Handles an ack.
    /// - Returns: whether it came directly from the target of one of this node's probes.
    package mutating func handleAck(
        _ number: UInt32, from position: Int, _ cluster: inout ClusterView
    ) -> Bool {
        if let index = relays.firstIndex(where: { $0.number == number }) {
            let relay = relays.remove(at: index)
            cluster.send([.ack(relay.requesterNumber)], to: relay.requester)
            return false
        }
        guard let index = probes.firstIndex(where: { $0.number == number }) else { return false }
        let probe = probes.remove(at: index)
        health = max(0, health - 1)
        guard position == probe.target else { return false }
        if !probe.isIndirect { cluster.noteRoundTrip(cluster.now - probe.sent, to: position) }
        return true
    }

    /// Handles a nack: a helper got no response either.
    package mutating func handleNack(_ number: UInt32) {
        if let index = probes.firstIndex(where: { $0.number == number }), probes[index].silentHelpers > 0 {
            probes[index].silentHelpers -= 1
        }
    }

    /// Pings a member on behalf of another member.
    mutating func relay(_ number: UInt32, to tag: NodeTag, for requester: Int, _ cluster: inout ClusterView) {
        guard let target = cluster.position(of: tag), cluster[target].status != .left,
            relays.count < Self.relayLimit
        else { return }
        let configuration = cluster.configuration
        let own = cluster.nextNumber()
        relays.append(
            Relay(
                number: own, requester: requester, requesterNumber: number,
                nackAt: cluster.now + configuration.probeTimeout * 4 / 5,
                until: cluster.now + configuration.probeInterval * (configuration.healthLimit + 1)))
        cluster.send([.ping(own)], to: target)
    }

    private mutating func followRelays(_ cluster: inout ClusterView) {
        for index in relays.indices where !relays[index].isNacked && cluster.now >= relays[index].nackAt {
            relays[index].isNacked = true
            cluster.send([.nack(relays[index].requesterNumber)], to: relays[index].requester)
        }
        relays.removeAll { cluster.now >= $0.until }
    }
}
