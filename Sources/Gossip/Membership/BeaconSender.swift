import Support

/// Decides when this node broadcasts a beacon: while a member of its zone is missing (docs/reference/clusters.md).
struct BeaconSender: Sendable {
    private static let backoff = Backoff(initial: .seconds(1), maximum: .seconds(10))
    /// After this many rounds, or about a quarter of an hour, the pause grows to `slowPause`. A node that starts or
    /// gets a new address sends its own beacons, so only the repair of a switch waits that long.
    private static let fastRounds = 90
    private static let slowPause = Duration.seconds(60)
    /// The number of ports to which every round goes. One further port is chosen at random.
    private static let portLimit = 4

    private(set) var nextWake: GossipTime
    private var rounds = 0
    private var lastRefutation: GossipTime?
    private var nextRefutationBeacon = GossipTime()
    /// Whether the node knew no member at startup.
    private let isNew: Bool

    init(_ cluster: ClusterView) {
        nextWake = cluster.now + Self.backoff.initial
        isNew = cluster.memberCount == 0
    }

    /// Starts over with short pauses, because a member may have gone missing or this node has moved.
    mutating func restart(_ cluster: ClusterView) {
        rounds = 0
        nextWake = min(nextWake, cluster.now + Self.backoff.initial * Self.stretch(cluster))
    }

    /// Sends one round if this node is suspected again and again, because its advertised address may be stale.
    mutating func noteRefutation(_ cluster: inout ClusterView) {
        defer { lastRefutation = cluster.now }
        guard let lastRefutation, cluster.now - lastRefutation < Self.slowPause,
            cluster.now >= nextRefutationBeacon
        else { return }
        nextRefutationBeacon = cluster.now + Self.backoff.maximum
        Self.send(to: Self.ports(of: cluster.near.map { cluster[$0].endpoint }), &cluster)
    }

    mutating func tick(_ cluster: inout ClusterView) {
        guard cluster.now >= nextWake else { return }
        let ports = missingPorts(cluster)
        guard !ports.isEmpty else {
            nextWake = .distantFuture
            return
        }
        Self.send(to: ports, &cluster)
        let pause = rounds < Self.fastRounds ? Self.backoff.delay(doublings: rounds) : Self.slowPause
        let jitter = Double.random(in: 0.75..<1.25, using: &cluster.random)
        nextWake = cluster.now + pause * (Self.stretch(cluster) * jitter)
        rounds += 1
    }

    /// One beacon from any reachable member is enough, so a large zone sends no more than one of three members.
    private static func stretch(_ cluster: ClusterView) -> Double {
        max(1, Double(cluster.near.count + 1) / 3)
    }

    /// Returns the ports of the missing nodes, the most important first.
    private func missingPorts(_ cluster: ClusterView) -> [UInt16] {
        let missing = cluster.members.indices
            .filter { cluster.isNear($0) && [.suspect, .dead].contains(cluster[$0].status) }
            .map { (cluster.isPermanent($0) ? 0 : 1, cluster[$0].history.absence(now: cluster.now), $0) }
            .sorted(by: <)
        let ports = Self.ports(of: missing.map { cluster[$0.2].endpoint })
        let seeds = cluster.configuration.seeds.filter {
            $0.node != cluster.own.id && !cluster.configuration.endpoints.contains($0.endpoint)
        }
        let seedPorts = Self.ports(of: seeds.map(\.endpoint)) + cluster.configuration.namedSeedPorts
        func isUnknown(_ node: NodeID) -> Bool { node != cluster.own.id && cluster.position(of: node) == nil }
        if case .members(let list) = cluster.trust.anchor {
            let isIncomplete = list.contains { $0.zone == cluster.own.credentials.zone && isUnknown($0.key) }
            guard isIncomplete else { return ports }
            // A listed member need not have an address.
            return ports + seedPorts + Self.ports(of: cluster.configuration.endpoints)
        }
        // New nodes that have met only each other still look for the node that invited them.
        let lacksSeed = cluster.memberCount == 0 || isNew && seeds.contains { $0.node.map(isUnknown) == true }
        return lacksSeed ? ports + seedPorts : ports
    }

    /// A broadcast cannot help to find a node that listens on loopback.
    private static func ports(of endpoints: [Endpoint]) -> [UInt16] {
        endpoints.filter { !$0.isLoopback }.map(\.port)
    }

    private static func send(to ports: [UInt16], _ cluster: inout ClusterView) {
        guard !ports.isEmpty, !cluster.configuration.endpoints.allSatisfy(\.isLoopback) else { return }
        var seen: Set<UInt16> = []
        let distinct = ports.filter { seen.insert($0).inserted }
        var chosen = Array(distinct.prefix(portLimit))
        if let other = distinct.dropFirst(portLimit).randomElement(using: &cluster.random) {
            chosen.append(other)
        }
        let beacon = Beacon(sender: cluster.own.tag, incarnation: cluster.own.record.incarnation)
        cluster.effects.append(.beacon(beacon, ports: chosen))
    }
}
