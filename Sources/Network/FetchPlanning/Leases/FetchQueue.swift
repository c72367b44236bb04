package import Gossip

/// The zones that fetch one body, as the cluster's owner orders them (Sources/Cache/sources.md). The first active zone
/// has the cluster's lease, and each of the others may follow a zone before it.
///
/// A new zone may be inserted anywhere, but two zones never change their order, so followers cannot form a cycle.
package struct FetchQueue: Sendable {
    private struct Entry: Sendable {
        let zone: Zone
        var node: NodeID
        var claim: ZoneClaim
        var heard: GossipTime
        /// The end of the claim's window, and of its limit.
        let due: GossipTime
        let deadline: GossipTime
        /// The last answer that the node was given.
        var told = ZoneAnswer()

        var hops: UInt8 { (claim.distance ?? .unknown).hops }

        func isActive(_ now: GossipTime) -> Bool {
            claim.state != .released && now - heard < FetchQueue.lifetime
        }

        func fetcher(_ now: GossipTime) -> ZoneAnswer.Fetcher {
            .init(node, distance: claim.distance ?? .unknown, pace: claim.pace, isActive: isActive(now))
        }
    }

    /// How long the owner holds a renewal for which it has no news.
    package static let renewalInterval = Duration.seconds(4)
    private static let lifetime = Duration.seconds(7)
    /// How long a queue outlives its last claim. By then, inventories name the zones that have finished.
    package static let memory = Duration.seconds(30)
    /// Further zones are given predecessors, but get no followers.
    package static let zoneLimit = 256

    private var placed: [Entry] = []
    /// The zones that wait for their places, in the order of their arrival.
    private var gathered: [Entry] = []

    package init() {}

    /// Returns the position of the zone that one at `position` follows by default. The first four zones form a chain,
    /// in which each uploads one copy. Each link delays the body by a piece, so further zones form a binary tree.
    package static func predecessor(of position: Int) -> Int {
        position < 4 ? position - 1 : position / 2 + 1
    }

    /// The next time at which `settle` may have an effect without a new claim.
    package func nextWake(after now: GossipTime) -> GossipTime? {
        gathered.flatMap { [$0.due, $0.deadline] }.filter { $0 > now }.min()
    }

    /// Records a claim, and places the zones that need not wait any longer.
    /// - Returns: false if the claim is not recorded: the queue is full, or the claim continues one that is not its
    ///   zone's latest, as after a restart of the owner.
    @discardableResult
    package mutating func record(_ claim: ZoneClaim, by node: NodeID, in zone: Zone, now: GossipTime) -> Bool
    {
        let isContinued = claim.isRenewal || claim.state == .released
        if let known = self[zone] {
            guard !isContinued || known.node == node && known.claim.serial == claim.serial else {
                return false
            }
            var entry = known
            (entry.node, entry.claim, entry.heard) = (node, claim, now)
            entry.claim.distance = claim.distance ?? known.claim.distance
            if !claim.isRenewal { entry.told = ZoneAnswer() }
            self[zone] = entry
        } else {
            guard !isContinued, placed.count + gathered.count < Self.zoneLimit else { return false }
            let entry = Entry(
                zone: zone, node: node, claim: claim, heard: now, due: now + claim.window,
                deadline: now + max(claim.window, claim.limit))
            // A node that does not wait is already fetching.
            if claim.window == .zero, leader(now) == nil {
                placed.append(entry)
            } else {
                gathered.append(entry)
            }
        }
        settle(now: now)
        return true
    }

    /// Places the gathered zones once their distances are known, or their time is up.
    /// - Returns: whether any were placed.
    @discardableResult
    package mutating func settle(now: GossipTime) -> Bool {
        guard let first = gathered.first else { return false }
        let isLate = gathered.contains { $0.deadline <= now }
        guard isLate || first.due <= now || !placed.isEmpty else { return false }
        let areMeasured = (gathered + placed).allSatisfy { $0.claim.distance != nil || !$0.isActive(now) }
        guard isLate || !isContested || areMeasured && rival(now) == nil else { return false }
        func isReady(_ entry: Entry) -> Bool {
            !isLate || entry.claim.distance != nil || entry.deadline <= now
        }
        let ready = gathered.filter(isReady).enumerated().map { arrival, entry in
            (
                entry,
                (entry.hops, entry.claim.pace.rawValue, entry.claim.distance?.roundTrip ?? .zero, arrival)
            )
        }
        gathered.removeAll(where: isReady)
        let firstPlace = leader(now).map { placed[$0].claim.state == .yielding ? $0 : $0 + 1 } ?? placed.count
        for (entry, _) in ready.sorted(by: { $0.1 < $1.1 }) {
            let farther = placed[firstPlace...].firstIndex { $0.isActive(now) && $0.hops > entry.hops }
            placed.insert(entry, at: farther ?? placed.count)
        }
        return true
    }

    /// Returns what a zone needs to know. A zone that found the queue full gets a place behind its end.
    package func answer(for zone: Zone, now: GossipTime) -> ZoneAnswer {
        guard let position = placed.firstIndex(where: { $0.zone == zone }) else {
            guard self[zone] == nil, placed.count > 4, placed.count + gathered.count >= Self.zoneLimit else {
                return ZoneAnswer(isContested: isContested)
            }
            let spread = zone.text.utf8.reduce(0) { ($0 * 31 + Int($1)) % (placed.count - 2) }
            return answer(at: placed.count + spread, now)
        }
        var answer = answer(at: position, now)
        if position == leader(now) { answer.rival = rival(now)?.fetcher(now) }
        return answer
    }

    /// Returns the answer to a claim if it differs from the last one in a way that the node can still act on.
    package mutating func news(for zone: Zone, now: GossipTime) -> ZoneAnswer? {
        guard let entry = self[zone] else { return nil }
        let isSettled = entry.claim.state == .committed && entry.told.position != nil
        guard !isSettled || entry.told.isContested != isContested else { return nil }
        let answer = answer(for: zone, now: now)
        guard answer != entry.told else { return nil }
        self[zone]?.told = answer
        return answer
    }

    /// Returns whether a claim's download is still the one that fetches for its zone.
    package func isCurrent(_ claim: ZoneClaim, in zone: Zone) -> Bool {
        self[zone].map { $0.claim.serial == claim.serial && $0.claim.state != .released } ?? false
    }

    private func answer(at position: Int, _ now: GossipTime) -> ZoneAnswer {
        var answer = ZoneAnswer(position: position, isContested: isContested)
        guard position > 0 else { return answer }
        let end = min(position, placed.count)
        var chosen = [Self.predecessor(of: position)]
        let first = leader(now).flatMap { $0 < end ? $0 : nil } ?? 0
        for index in (0..<end).reversed().prefix(ZoneAnswer.aheadLimit - 2) + [first]
        where !chosen.contains(index) {
            chosen.append(index)
        }
        answer.ahead = chosen.map { placed[$0].fetcher(now) }
        return answer
    }

    private var isContested: Bool { placed.count + gathered.count > 1 }

    private func leader(_ now: GossipTime) -> Int? { placed.firstIndex { $0.isActive(now) } }

    /// Returns the nearest gathered zone if it is nearer than a leader that has not decided whether to yield.
    private func rival(_ now: GossipTime) -> Entry? {
        guard let leader = leader(now).map({ placed[$0] }), leader.claim.state == .open,
            leader.claim.distance != nil
        else { return nil }
        return gathered.filter { $0.isActive(now) && $0.hops < leader.hops }.min { $0.hops < $1.hops }
    }

    private subscript(zone: Zone) -> Entry? {
        get { placed.first { $0.zone == zone } ?? gathered.first { $0.zone == zone } }
        set {
            guard let newValue else { return }
            if let index = placed.firstIndex(where: { $0.zone == zone }) { placed[index] = newValue }
            if let index = gathered.firstIndex(where: { $0.zone == zone }) { gathered[index] = newValue }
        }
    }
}
