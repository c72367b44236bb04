import FleetModel
import FleetSite
import Gossip
import Support

/// Asks the nodes of a site, and waits for their answers. Every head office node gets each request, because only the
/// site knows which of them it is connected to.
struct DiagnosticCollector: Sendable {
    private static let checkInterval = Duration.milliseconds(200)
    /// How long a node whose poll has ended may take to report.
    private static let reportTimeout = Duration.seconds(10)

    let fleet: FleetService
    let query: DiagnosticQuery
    let user: String

    /// - Throws: `CommandFailure` if the query names no node.
    func run() async throws -> SiteDiagnosis {
        let site = try fleet.diagnosticTargets(ofSite: query.site)
        var targets = site.filter { query.node == nil || [$0.name, $0.key].contains(query.node) }
        let clients = DiagnosticTarget.clientNodes(for: query, among: fleet.clientNodes(ofSite: query.site))
        targets += clients
        // A site that cannot poll fetches a request with its next report.
        let siteInterval = site.compactMap(\.report?.interval).min() ?? .zero
        guard !targets.isEmpty else {
            throw CommandFailure(
                .usage, "\(query.site) has no node \(query.node ?? ""); see edgenode site show \(query.site)")
        }
        var results = try await withThrowingTaskGroup(of: SiteDiagnosis.Node.self) { group in
            for target in targets {
                group.addTask {
                    if let obstacle = target.obstacle(among: site) { return obstacle }
                    if query.verb == .alarms, query.seenUntil == nil, let known = target.alarmsFromReport {
                        return known
                    }
                    return try await ask(target, interval: target.report?.interval ?? siteInterval)
                }
            }
            return try await group.reduce(into: [SiteDiagnosis.Node]()) { $0.append($1) }
        }
        if query.node == nil {
            results.removeAll { result in
                result.state != .answered && clients.contains { $0.key == result.key }
            }
        }
        return SiteDiagnosis(
            site: query.site, nodes: results.sorted { ($0.name, $0.key) < ($1.name, $1.key) })
    }

    private func ask(_ target: DiagnosticTarget, interval: Duration) async throws -> SiteDiagnosis.Node {
        let request = try DiagnosticRequest(
            query, id: Blake2b.random(16), for: try NodeID(parsing: target.key), by: user,
            key: fleet.environment.node.key)
        guard fleet.submit(request) != nil else {
            return target.result(.failed, "too many requests are in progress; try again later")
        }
        defer { fleet.diagnostics.update { $0.remove(request.id) } }
        // A peer that cannot be asked has no entry.
        let remote = Watched<[NodeID: DiagnosticQueue.Progress]>([:])
        let peers = fleet.environment.headOfficePeers
        let followers = peers.filter(\.isUp).map { peer in
            Task { await follow(request, at: peer.node, into: remote) }
        }
        defer { for follower in followers { follower.cancel() } }

        let progress = try await wait(for: request, to: target, interval: interval, remote)
        switch progress.stage {
        case .answered:
            guard let answer = try? DiagnosticAnswer(parsing: progress.answer, for: request) else {
                return target.result(.failed, "its answer is invalid")
            }
            return SiteDiagnosis.Node(name: target.name, key: target.key, answer: answer)
        case .taken: return target.result(.timeout, "the site has the request, but no answer has arrived")
        case .dropped where target.isClientNode:
            return target.result(.offline, "it is switched off, or cannot reach the site's nodes")
        case .dropped: return target.result(.timeout, "the site's other nodes cannot reach it")
        case .waiting:
            let missing = peers.filter { remote.value[$0.node] == nil }.map { $0.name ?? "\($0.node)" }
            return target.result(
                .timeout,
                "it has not fetched the request, so it has probably just gone offline"
                    + (missing.isEmpty
                        ? ""
                        : ", or it is connected to \(missing.joined(separator: " or ")), which is unreachable "
                            + "or runs an earlier release"))
        }
    }

    /// - Parameter interval: the node's report interval, which is its delay if it cannot poll.
    private func wait(
        for request: DiagnosticRequest, to target: DiagnosticTarget, interval: Duration,
        _ remote: Watched<[NodeID: DiagnosticQueue.Progress]>
    ) async throws -> DiagnosticQueue.Progress {
        let start = fleet.clock.now
        // A node gives up on a client node only after it has asked all its neighbors.
        let isDropFinal = target.isClientNode && fleet.passesRequestsToClientNodes(site: query.site)
        while true {
            let own = fleet.diagnostics.value.progress(of: request.id) ?? DiagnosticQueue.Progress()
            let progress = remote.value.values.reduce(own) { $1.stage.rawValue > $0.stage.rawValue ? $1 : $0 }
            let timeout: Duration =
                switch progress.stage {
                case .waiting: min(interval, .seconds(60)) + Self.reportTimeout
                case .dropped: isDropFinal ? .zero : Self.reportTimeout
                case .taken: request.timeout + Self.reportTimeout
                case .answered: .zero
                }
            if fleet.clock.now - start >= timeout { return progress }
            try await fleet.clock.monotonic.sleep(until: fleet.clock.now + Self.checkInterval, tolerance: nil)
        }
    }

    /// Keeps a request at another head office node until the task is cancelled.
    private func follow(
        _ request: DiagnosticRequest, at peer: NodeID,
        into remote: Watched<[NodeID: DiagnosticQueue.Progress]>
    ) async {
        await PeriodicTask.run(clock: fleet.clock.monotonic) {
            guard let progress = try? await DiagnosticPeerResponder.send(request, to: peer, fleet.environment)
            else { return .seconds(2) }
            remote.update { $0[peer] = progress }
            return progress.stage == .answered ? .seconds(60) : Self.checkInterval
        }
        Task { try? await DiagnosticPeerResponder.send(request, closing: true, to: peer, fleet.environment) }
    }
}

extension FleetService {
    /// Whether all nodes of a site that are online do so. One of release 0.5.0 names no listener for client nodes.
    fileprivate func passesRequestsToClientNodes(site: String) -> Bool {
        let keys = environment.inventory.sites[site]?.nodes.map(\.key) ?? []
        let rows = keys.compactMap { try? NodeID(parsing: $0) }.compactMap { table.value.rows[$0] }
        return rows.allSatisfy {
            $0.isOffline(now: clock.milliseconds) || $0.signed.report.clientListener != nil
        }
    }

    /// Queues a request unless it is queued already, and makes its site report.
    /// - Returns: nil if there is no room.
    func submit(_ request: DiagnosticRequest) -> DiagnosticQueue.Progress? {
        if let progress = diagnostics.value.progress(of: request.id) { return progress }
        guard diagnostics.update({ $0.add(request, now: clock.now) }) else { return nil }
        let keys = environment.inventory.sites[request.query.site]?.nodes.map(\.key) ?? []
        if !keys.contains("\(request.node)"), !passesRequestsToClientNodes(site: request.query.site) {
            // The node that polls for the site may not pass the request on, so each of them has to fetch it.
            sessions.resetState(ofSite: request.query.site)
        }
        sessions.endPolls(of: keys.compactMap { try? NodeID(parsing: $0) } + [request.node])
        return DiagnosticQueue.Progress()
    }
}
