/// The promise that a site fetches nothing twice.
struct UpstreamBudget {
    /// The bytes of the requests that only ask for a body's size.
    private static let probeBytes: Int64 = 16

    private let scenario: Scenario
    /// For each node.
    private let decisions: [Decisions.Summary]

    init(_ scenario: Scenario, decisions: [Decisions.Summary]) {
        self.scenario = scenario
        self.decisions = decisions
    }

    func violations(_ facts: Journal.Facts) -> [String] {
        var violations: [String] = []
        for zone in scenario.sites.indices {
            let nodes = scenario.nodes(in: zone)
            for (index, body) in scenario.bodies.enumerated() {
                let count = nodes.reduce(0) {
                    $0 + (facts.upstreamBytes[Journal.Traffic(node: $1, body: index)] ?? 0)
                }
                guard let limit = limit(forBody: index, in: zone), count > limit else { continue }
                violations.append(
                    "zone \(zone) fetched \(count) bytes of \(body.name) from the upstream, instead of at most \(limit)"
                )
            }
            violations += nodes.compactMap { node in
                needlessChange(by: node, in: zone, remoteBytes: facts.remoteBytes[node] ?? 0).map {
                    "node \(node) \($0)"
                }
            }
        }
        return violations
    }

    /// Returns the bytes that a zone may receive from the upstream, or nil if a fault or the ranking allows any number.
    private func limit(forBody index: Int, in zone: Int) -> Int64? {
        let body = scenario.bodies[index]
        let nodes = scenario.nodes(in: zone)
        let decisions = nodes.map { self.decisions[$0] }
        guard !decisions.contains(where: { $0.hasLeftSlowPeers || $0.hasLeftBusyPeers }),
            !scenario.has(.corruption, .forgery, .unreadableDisk)
        else { return nil }
        let readers = scenario.readers.filter { $0.body == index && nodes.contains($0.node) }
        guard !readers.contains(where: scenario.isReplicaWithoutRoom) else { return nil }
        // A server that ignores ranges has sent a whole segment when a trial ends.
        let excess = scenario.server.acceptsRanges ? 0 : Int64(Link.largestSegment)
        let overhead = decisions.flatMap(\.trials).reduce(Self.probeBytes) { $0 + $1 + excess }
        guard scenario.workingHolders(of: body, in: zone).isEmpty else { return overhead }
        // The first node to fetch the body is the holder for the others.
        let sharesOneFetch = nodes.allSatisfy { node in
            scenario.isWorking(node) && !scenario.has(.smallStore, .fullDisk, .lostOwner, at: node)
        }
        guard sharesOneFetch, scenario.canResume(body), scenario.server.announcesSize,
            !scenario.has(.outage, .serverErrors, .stall, .change),
            body.isDigestNamed || body.holders.isEmpty && !scenario.has(.cuts)
        else { return nil }
        // A node that loses its readers may discard its bytes.
        let restarts = scenario.finishesUnread ? 0 : readers.count { $0.mayLeaveEarly }
        // Ranges are not shared with peers, and a stream passes over a short one instead of starting a new request.
        let ranges = decisions.reduce(0) { $0 + $1.rangeBytes }
        // Plain bytes beside a delta may be overtaken by it, but none of them arrives twice.
        let delta = scenario.deltas == nil ? 0 : Int64(Double(body.size) * SimulatedDeltas.share)
        return (body.size + delta) * Int64(1 + restarts) + ranges + overhead
    }

    /// Checks that the ranking leaves only holders that are slow or busy. Above all, a pause of the node itself is no
    /// reason.
    private func needlessChange(by node: Int, in zone: Int, remoteBytes: Int) -> String? {
        let others = scenario.nodes.indices.filter { $0 != node }
        let isAnyBusy = others.contains { scenario.has(.busy, .slowAnswers, .pause, .death, at: $0) }
        if decisions[node].hasLeftBusyPeers, !isAnyBusy { return "left holders that were not busy" }
        let hasFastHolders = scenario.bodies.allSatisfy { body in
            let holders = scenario.workingHolders(of: body, in: zone)
            return !holders.isEmpty
                && scenario.nodes(in: zone).allSatisfy { scenario.nodes[$0].uplink >= 50e6 }
        }
        guard hasFastHolders, !scenario.has(.corruption, .forgery, .unreadableDisk) else { return nil }
        let hasLeft = scenario.nodes(in: zone).contains {
            decisions[$0].hasLeftSlowPeers || decisions[$0].hasLeftBusyPeers
        }
        if remoteBytes > 0, !hasLeft { return "fetched \(remoteBytes) bytes from another zone" }
        guard !isAnyBusy else { return nil }
        return decisions[node].hasLeftSlowPeers || !decisions[node].trials.isEmpty
            ? "took a fast holder for slow" : nil
    }
}

extension Scenario {
    /// A longer silence cannot be told from a node's death.
    private static let longestTolerablePause = 1.5

    /// Whether a node answers its peers truthfully, however late.
    func isWorking(_ node: Int) -> Bool {
        !has(.death, .corruption, .forgery, .unreadableDisk, at: node)
            && faults(.pause, of: node).reduce(0) { $0 + $1.duration } <= Self.longestTolerablePause + 0.001
    }

    /// Returns the nodes of a zone that are known to have a body from the start, and that work.
    func workingHolders(of body: Body, in zone: Int) -> [Int] {
        body.holders.filter { nodes[$0].zone == zone && isWorking($0) && !has(.lateGossip, at: $0) }
    }

    /// A replica that cannot be stored is not taken from peers, so it goes to the server.
    func isReplicaWithoutRoom(_ reader: Reader) -> Bool {
        reader.manner == .replicates && has(.smallStore, .fullDisk, at: reader.node)
    }

    /// Whether the upstream can continue an interrupted response.
    func canResume(_ body: Body) -> Bool {
        server.acceptsRanges && (body.isDigestNamed || server.hasValidators)
    }
}

extension Scenario.Reader {
    fileprivate var mayLeaveEarly: Bool { if case .leaves = manner { true } else { range != nil } }
}
