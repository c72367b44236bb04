import Support

/// Gossip between zones. WAN links may be slow and metered, so each update crosses them only a few times and
/// enters each zone through one of its members, the gateway.
extension ClusterView {
    package func isNear(_ position: Int) -> Bool { members[position].admission.zone == own.credentials.zone }

    /// The member of this zone that relays updates from other zones, or nil if that is this node. Nodes that
    /// see the same members choose the same gateway.
    var gateway: Int? { first(of: near, below: own.tag) }

    private func first(of group: [Int], below tag: NodeTag? = nil) -> Int? {
        var first: (tag: NodeTag?, position: Int?) = (tag, nil)
        for position in group where members[position].status == .alive {
            if let tag = first.tag, tag < members[position].tag { continue }
            first = (members[position].tag, position)
        }
        return first.position
    }

    /// Returns whether this node forwards updates from `author` to other zones. Members of this zone send
    /// their own updates, unless they have left.
    func tellsOtherZones(newsOf author: NodeTag) -> Bool {
        if author == own.tag { return true }
        guard let author = position(of: author), gateway == nil else { return false }
        if isNear(author) { return members[author].status == .left }
        return far.contains { members[$0].admission.zone != members[author].admission.zone }
    }

    /// Picks a member of another zone to relay updates there: usually the gateway, and sometimes a random
    /// member in case the gateway is down.
    mutating func pickGateway() -> Int? {
        guard let any = far.randomElement(using: &random) else { return nil }
        if Int.random(in: 0..<4, using: &random) == 0 { return any }
        let zone = members[any].admission.zone
        return first(of: far.filter { members[$0].admission.zone == zone }) ?? any
    }

    func areNeighbours(_ one: Int, _ other: Int) -> Bool {
        members[one].admission.zone == members[other].admission.zone
    }

    /// Returns whether a member is in another zone and has been down for a long time. Such a member is
    /// retried rarely while other zones are reachable, because it rejoins by itself when it returns.
    func isLeftToOthers(_ position: Int) -> Bool {
        !isNear(position) && members[position].history.absence(now: now) > .seconds(600)
    }

    /// Picks one reachable member from each other zone, in random order.
    mutating func pickOfEachZone() -> [Int] {
        var zones: Set<Zone> = []
        return far.shuffled(using: &random).filter { zones.insert(members[$0].admission.zone).inserted }
    }

    /// Returns the round-trip time to a member, falling back to that of another member in its zone.
    func roundTrip(to position: Int) -> Duration? {
        members[position].proximity.roundTrip ?? zoneRoundTrips[members[position].admission.zone]
    }

    mutating func noteRoundTrip(_ span: Duration, to position: Int) {
        self[position].proximity.sample(span)
        self[position].hasAnsweredAtEndpoint = true
        if !isNear(position) { zoneRoundTrips[members[position].admission.zone] = span }
    }

    /// Returns inventory sequence hints for some members that the recipient rarely hears from directly:
    /// members of this zone for a remote recipient, and vice versa. This ensures that a missed change is
    /// eventually noticed.
    mutating func hints(for position: Int) -> [GossipMessage] {
        pick(8, among: isNear(position) ? far : near).compactMap { other in
            let sequence = members[other].inventory.log.sequence
            return sequence == 0 ? nil : .headHint(members[other].tag, UInt32(truncatingIfNeeded: sequence))
        }
    }
}
