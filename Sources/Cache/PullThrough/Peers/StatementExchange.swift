import ChunkStore
import Gossip
import PeerExchange
import Support
import Synchronization

/// Collects the peers' statements about a name within a bounded time, and sends them notices of new answers.
final class StatementExchange: Sendable {
    /// The number of members that are asked, not counting further holders in this zone.
    private static let askedLimit = 8
    private static let neighborLimit = 64
    /// How long a client waits for peers if there is something else to serve.
    private static let timeout = Duration.seconds(1)
    /// Replaces `timeout` for a peer that has missed it, until the peer replies again or `memory` has passed.
    private static let shortTimeout = Duration.milliseconds(50)
    private static let memory = Duration.seconds(30)
    /// For this long after the start, gossip may not know yet which neighbors are up and what they have.
    private static let startup = Duration.seconds(10)

    private let network: PeerNetwork
    private let started: ContinuousClock.Instant
    private let latePeers = Mutex(ExpiringCache<NodeID, Bool>(limit: 256))
    /// The names about which other zones were asked recently, although this node has an answer.
    private let askedOutside = Mutex(ExpiringCache<ReferenceName, Bool>(limit: 4096))

    init(_ network: PeerNetwork) {
        self.network = network
        started = network.clock.now
    }

    /// Returns the statements in the order of their peers' keys.
    func answers(about name: ReferenceName, orNotFound missing: ReferenceName?, _ survey: PeerSurvey) async
        -> [PeerAnswer]
    {
        let holders = await network.holders(ofAny: [name] + (missing.map { [$0] } ?? []))
        let asked = await members(for: survey, about: name, holders: holders)
        let trusted = network.trustedMembers
        let start = network.clock.now
        let calls = asked.sorted { $0.node.description < $1.node.description }.map { member in
            let reply = OneShot<PeerAnswer?>()
            let isLate = latePeers.withLock { $0.value(for: member.node, now: start) != nil }
            let isTrusted = trusted.contains(member.node)
            Task { reply.fulfil(await self.answer(of: member, isTrusted: isTrusted, name, missing)) }
            return (node: member.node, reply: reply, isLate: isLate)
        }
        for call in calls {
            let deadline = start + (call.isLate ? Self.shortTimeout : Self.timeout)
            _ = try? await call.reply.value(until: deadline, clock: network.clock)
        }
        guard !Task.isCancelled else { return [] }
        for call in calls where call.reply.current == nil && !call.isLate {
            latePeers.withLock { $0.set(true, for: call.node, until: network.clock.now + Self.memory) }
        }
        let isAnswered = calls.contains {
            trusted.contains($0.node) && $0.reply.current.flatMap(\.self) != nil
        }
        if survey != .quick, survey != .trusted, !isAnswered {
            for call in calls where !call.isLate || holders.contains(call.node) {
                _ = try? await call.reply.value()
            }
        }
        return calls.compactMap { $0.reply.current.flatMap(\.self) }
    }

    /// Tells the neighbors that have an answer for a name what this node's upstream has just answered.
    func announce(_ answer: AnswerID, for name: ReferenceName, orNotFound missing: ReferenceName?) async {
        let holders = await network.holders(ofAny: [name] + (missing.map { [$0] } ?? []))
        // A neighbor that misses the notice serves its answer until that expires.
        await send(.notice(name, answer), toNeighborsAmong: holders)
    }

    /// A neighbor that misses this notice finds the outage by itself.
    func announceSilence(of upstream: String) async {
        await send(.silence(upstream: upstream), toNeighborsAmong: network.gossip.nearest())
    }

    private func send(_ notice: StatementRequest, toNeighborsAmong nodes: [NodeID]) async {
        let request = notice.encoded
        await withDiscardingTaskGroup { group in
            for node in nodes.filter({ !network.isInOtherZone($0) }).prefix(Self.neighborLimit) {
                group.addTask { [network] in
                    _ = await network.call(.statements, request, at: node, within: .small(Self.timeout))
                }
            }
        }
    }

    private func members(for survey: PeerSurvey, about name: ReferenceName, holders: [NodeID]) async
        -> [MemberView]
    {
        let (members, zone) = (network.gossip.members, network.gossip.credentials.zone)
        if case .only(let peer) = survey { return members.filter { PeerName($0.node) == peer } }
        let neighbors = Set(members.lazy.filter { $0.zone == zone }.map(\.node))
        var (holders, nearest) = (holders, await network.gossip.nearest())
        if survey == .trusted {
            let trusted = network.trustedMembers
            holders.removeAll { !trusted.contains($0) }
            nearest.removeAll { !trusted.contains($0) || !neighbors.contains($0) }
        } else if survey == .quick {
            nearest.removeAll { !neighbors.contains($0) }
            if !holders.allSatisfy(neighbors.contains), !mayAskOutside(about: name) {
                holders.removeAll { !neighbors.contains($0) }
            }
        }
        if network.clock.now - started < Self.startup { nearest += neighbors.subtracting(nearest) }
        // Any holder in the zone may be the only one that has seen the name change.
        let asked = Set(PeerNetwork.asked(holders: holders, nearest: nearest, atMost: Self.askedLimit))
            .union(holders.filter(neighbors.contains).prefix(Self.neighborLimit))
        return members.filter { asked.contains($0.node) }
    }

    private func mayAskOutside(about name: ReferenceName) -> Bool {
        askedOutside.withLock { asked in
            guard asked.value(for: name, now: network.clock.now) == nil else { return false }
            asked.set(true, for: name, until: network.clock.now + Self.memory)
            return true
        }
    }

    private func answer(
        of member: MemberView, isTrusted: Bool, _ name: ReferenceName, _ missing: ReferenceName?
    ) async -> PeerAnswer? {
        // The record of a peer's answer is used within this boot, where the wall clock plays no part.
        let sent = ClockReading(wall: 0)
        guard let reply = await network.answer(about: name, orNotFound: missing, of: member.node) else {
            return nil
        }
        latePeers.withLock { $0.remove(member.node) }
        let isNeighbor = member.zone == network.gossip.credentials.zone
        guard let statement = reply, isNeighbor || !statement.isSecondHand else { return nil }
        // Only the members of a member list have no certificate that expires.
        let remedy: UntrustedHolders.Remedy =
            member.expires == nil
            ? .editMemberList
            : isNeighbor && !member.roles.contains(.untrustedInZone) ? .trustZone : .grantResolver
        let peer = PeerName(member.node)
        return PeerAnswer(
            statement, from: peer, label: member.name ?? String(peer.text.prefix(12)), isNeighbor: isNeighbor,
            remedy: isTrusted ? nil : remedy, sent: sent)
    }
}
