/// The leases that an owner has granted. Each lets one member fetch one object from upstream for a few
/// seconds. Leases are advisory, not locks.
package struct LeaseTable: Sendable {
    struct Entry: Sendable {
        var holder: NodeTag
        var expires: GossipTime
        var followers = Followers()
        /// When the holder was first suspected to be down, and when it was last probed.
        var suspicion: (since: GossipTime, probed: GossipTime)?
    }

    /// The action to take on a lease whose holder may be down.
    package enum Examination {
        case stands
        /// Ping the holder.
        case probe
        /// The holder did not respond, so the lease ends.
        case ends
    }

    /// A suspected holder loses its lease after this long without contact.
    package static let suspicionTimeout = Duration.milliseconds(400)
    private static let probeTime = Duration.milliseconds(100)

    /// The maximum number of leases. At the limit, expired leases are removed first; then new ones are
    /// granted without being recorded.
    package static let limit = 65_536
    /// The maximum number of leases per holder, so that one member cannot fill the table.
    package static let holderLimit = 4_096
    /// The maximum number of followers of one lease. While the table has more than `crowdLimit` leases, each takes
    /// only the followers of one response, which bounds the table's memory.
    package static let followerLimit = 4_096
    package static let crowdLimit = 1_024

    private var entries: [InventoryID: Entry] = [:]
    /// The number of entries per holder.
    private var counts: [NodeTag: Int] = [:]
    private var nextSweep = GossipTime()
    /// The holders of recently released leases.
    private var ended: [InventoryID: (holder: NodeTag, until: GossipTime)] = [:]
    /// How long a released lease is remembered; by then, the holder's inventory has reached all other
    /// members.
    private static let endedTime = Duration.seconds(5)

    package init() {}

    private mutating func put(_ entry: Entry?, for id: InventoryID) {
        let before = entries[id]
        entries[id] = entry
        if let holder = before?.holder {
            let left = (counts[holder] ?? 0) - 1
            counts[holder] = left > 0 ? left : nil
        }
        if let entry { counts[entry.holder, default: 0] += 1 }
    }

    /// Makes room for one more lease of a holder.
    /// - Returns: whether there is room.
    private mutating func hasRoom(for id: InventoryID, of holder: NodeTag, now: GossipTime) -> Bool {
        func isFull() -> Bool {
            entries[id] == nil && entries.count >= Self.limit
                || counts[holder, default: 0] >= Self.holderLimit
        }
        guard isFull() else { return true }
        sweep(now: now)
        return !isFull()
    }

    /// Removes expired entries. This scans the whole table, so it is rate-limited instead of running on every
    /// query.
    private mutating func sweep(now: GossipTime) {
        guard now >= nextSweep else { return }
        nextSweep = now + .seconds(1)
        keep { $0.expires > now }
        ended = ended.filter { $0.value.until > now }
    }

    private mutating func keep(_ isKept: (Entry) -> Bool) {
        entries = entries.filter { isKept($0.value) }
        counts = entries.values.reduce(into: [:]) { $0[$1.holder, default: 0] += 1 }
    }

    /// Grants the lease on `id` to the requester if it is free or the requester already has it.
    /// - Returns: the lease holder.
    package mutating func ask(
        _ id: InventoryID, by requester: NodeTag, for span: Duration, now: GossipTime
    ) -> NodeTag {
        if let holder = holder(of: id, now: now), holder != requester {
            if entries.count > Self.crowdLimit { sweep(now: now) }
            let limit = entries.count > Self.crowdLimit ? Followers.named : Self.followerLimit
            if entries[id]?.followers.count ?? 0 < limit { entries[id]?.followers.add(requester) }
            return holder
        }
        guard entries[id]?.holder == requester || hasRoom(for: id, of: requester, now: now) else {
            return requester
        }
        var entry = entries[id] ?? Entry(holder: requester, expires: now)
        // The followers of a lease that has just expired may have bytes for the new holder.
        if entry.expires + span <= now { entry.followers = Followers() }
        entry.holder = requester
        entry.suspicion = nil
        entry.expires = now + span
        entry.followers.remove(requester)
        put(entry, for: id)
        return requester
    }

    /// Records a lease that the other owner granted.
    package mutating func note(_ id: InventoryID, holder: NodeTag, for span: Duration, now: GossipTime) {
        if let entry = entries[id], entry.expires > now {
            // Renew the same holder's lease; another holder's lease stays in effect until it expires.
            if entry.holder == holder { entries[id]?.expires = now + span }
            return
        }
        guard entries[id]?.holder == holder || hasRoom(for: id, of: holder, now: now) else { return }
        put(Entry(holder: holder, expires: now + span), for: id)
    }

    /// Decides whether an unexpired lease stays in effect.
    /// - Parameter lastHeard: the time of the last contact with the holder.
    package mutating func examine(
        _ id: InventoryID, isSuspected: Bool, lastHeard: GossipTime?, now: GossipTime
    ) -> Examination {
        guard var entry = entries[id] else { return .stands }
        guard let suspicion = entry.suspicion else {
            guard isSuspected else { return .stands }
            entries[id]?.suspicion = (now, now)
            return .probe
        }
        if let lastHeard, lastHeard > suspicion.since {
            // The holder is alive. Accept a new suspicion after one second.
            if now - suspicion.since > .seconds(1) { entries[id]?.suspicion = nil }
            return .stands
        }
        if now - suspicion.since >= Self.suspicionTimeout { return .ends }
        guard now - suspicion.probed >= Self.probeTime else { return .stands }
        entry.suspicion = (suspicion.since, now)
        entries[id] = entry
        return .probe
    }

    package mutating func release(_ id: InventoryID, by holder: NodeTag) {
        if entries[id]?.holder == holder { put(nil, for: id) }
    }

    /// Ends a lease whose holder has finished fetching. The holder probably has the object, although other
    /// members may not know that yet.
    package mutating func end(_ id: InventoryID, by holder: NodeTag, now: GossipTime) {
        guard entries[id]?.holder == holder else { return }
        put(nil, for: id)
        if ended.count >= Self.holderLimit { sweep(now: now) }
        if ended.count < Self.holderLimit { ended[id] = (holder, now + Self.endedTime) }
    }

    /// Returns the member that recently released the lease.
    package func lastHolder(of id: InventoryID, now: GossipTime) -> NodeTag? {
        ended[id].flatMap { $0.until > now ? $0.holder : nil }
    }

    /// Drops all leases of an unreachable member.
    package mutating func drop(_ holder: NodeTag) {
        guard counts[holder] != nil else { return }
        keep { $0.holder != holder }
    }

    /// Returns the fetchers to name to a member: the lease holder, unless that is the member, and some followers.
    /// Each second, a member gets another sample.
    package func fetchers(
        of id: InventoryID, for requester: NodeTag, now: GossipTime,
        where isReachable: (NodeTag) -> Bool = { _ in true }
    ) -> [NodeTag] {
        guard let entry = entries[id], entry.expires > now else { return [] }
        guard entry.holder != requester else { return entry.followers.first(where: isReachable) }
        let second = UInt64(truncatingIfNeeded: (now - GossipTime()).components.seconds)
        let seed = mixed(requester.rawValue ^ id.rawValue) ^ second
        return [entry.holder] + entry.followers.sources(for: requester, seed: seed, where: isReachable)
    }

    /// Returns the holder of the unexpired lease, for checks.
    package func holder(of id: InventoryID, now: GossipTime) -> NodeTag? {
        entries[id].flatMap { $0.expires > now ? $0.holder : nil }
    }
}
