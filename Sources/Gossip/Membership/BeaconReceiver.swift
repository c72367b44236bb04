import Support

/// Decides which authentic beacons are worth a connection, and limits what replays can cause.
struct BeaconReceiver: Sendable {
    private struct Origin: Hashable, Sendable {
        let beacon: Beacon
        let endpoint: Endpoint
    }

    private static let connectionsPerSecond = 8
    private static let backoff = Backoff(initial: .seconds(1), maximum: .seconds(60))
    private static let originLimit = 1024

    /// Kept by origin, so that the replay of an old beacon cannot delay its sender's current one.
    private var attempts: [Origin: (count: Int, next: GossipTime)] = [:]
    private var budget = RateBudget()

    /// Returns whether this node should sync with the sender at `endpoint` now.
    mutating func shouldContact(_ beacon: Beacon, at endpoint: Endpoint, _ cluster: ClusterView) -> Bool {
        guard Self.isNews(beacon, at: endpoint, cluster) else { return false }
        let (origin, now) = (Origin(beacon: beacon, endpoint: endpoint), cluster.now)
        let (count, next) = attempts[origin] ?? (0, now)
        guard now >= next, budget.consume(rate: Self.connectionsPerSecond, now: now) else { return false }
        if attempts.count >= Self.originLimit { attempts = attempts.filter { now < $0.value.next } }
        attempts[origin] = (count + 1, now + Self.backoff.delay(doublings: count))
        return true
    }

    private static func isNews(_ beacon: Beacon, at endpoint: Endpoint, _ cluster: ClusterView) -> Bool {
        guard beacon.sender != cluster.own.tag else { return false }
        guard let position = cluster.position(of: beacon.sender) else { return true }
        let member = cluster[position]
        guard member.isReached else { return cluster.isAdmitted(position) }
        let known = member.certifiedRecord.record.incarnation
        guard beacon.incarnation == known else { return beacon.incarnation > known }
        // A member with several interfaces sends a beacon from each.
        return endpoint != member.endpoint && !(member.status == .alive && member.hasAnsweredAtEndpoint)
    }
}
