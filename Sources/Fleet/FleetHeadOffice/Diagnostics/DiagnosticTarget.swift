import FleetModel
import Gossip
import Support

/// A node of a site, and what the head office knows about its ability to answer.
struct DiagnosticTarget: Sendable {
    let name: String
    let key: String
    /// Whether the node has joined with a token, and so logs in as its site.
    let isJoined: Bool
    /// The node's latest report, unless it is offline.
    let report: NodeReport?
    /// A client node has no report here, and only the site's nodes know whether it is on at this moment.
    var isClientNode = false

    /// Whether the head office's replies reach this node, which can then pass requests on to its neighbors.
    private var isConnected: Bool { isJoined && report?.sections != nil && report?.isIndirect == false }

    /// Returns the result for a node that cannot be asked, or nil.
    func obstacle(among site: [DiagnosticTarget]) -> SiteDiagnosis.Node? {
        if isClientNode {
            return site.contains(where: \.isConnected) ? nil : obstacleToClientNode(among: site)
        }
        guard isJoined else {
            return result(.adopted, "it is configured by hand; run edgenode join on it with a site token")
        }
        guard let report else { return result(.offline, "it does not report; see edgenode fleet") }
        guard report.sections != nil else {
            return result(.unsupported, "its release (\(report.health.version)) cannot answer; upgrade it")
        }
        guard !site.contains(where: \.isConnected) else { return nil }
        return result(
            .indirect,
            "it reports through another node that cannot pass the request on; behind a regional parent, upgrade the "
                + "parent and the node, and otherwise connect one node of the site to the head office")
    }

    private func obstacleToClientNode(among site: [DiagnosticTarget]) -> SiteDiagnosis.Node {
        guard site.contains(where: { $0.report != nil }) else {
            return result(.offline, "none of the site's nodes reports; see edgenode fleet")
        }
        return result(.indirect, "no node of the site is connected to the head office itself; connect one")
    }

    /// Returns the result of the verb `alarms` for a node that need not or cannot be asked, or nil.
    var alarmsFromReport: SiteDiagnosis.Node? {
        guard let health = report?.health, health.alarmDetails?.isEmpty != false else { return nil }
        guard health.alarms > 0 else {
            return SiteDiagnosis.Node(name: name, key: key, answer: DiagnosticAnswer(lines: []))
        }
        return result(
            .unsupported,
            "its release (\(health.version)) cannot answer; upgrade it, which also clears its alarms")
    }

    func result(_ state: SiteDiagnosis.State, _ detail: String) -> SiteDiagnosis.Node {
        SiteDiagnosis.Node(name: name, key: key, state: state, detail: detail)
    }
}

extension DiagnosticTarget {
    /// Returns the client nodes that a query is for. They are asked only by name, because many may be off, or for the
    /// alarms that they have reported.
    static func clientNodes(for query: DiagnosticQuery, among all: [VouchedClientNode]) -> [DiagnosticTarget]
    {
        var selected = all.filter { node in
            guard let wanted = query.node else { return query.verb == .alarms && !node.state.alarms.isEmpty }
            return [node.state.name, "\(node.state.key)"].contains(wanted)
        }
        // A reinstalled machine leaves its earlier key behind.
        if selected.contains(where: { $0.presence == .on }) { selected.removeAll { $0.presence == .off } }
        return selected.map {
            DiagnosticTarget(
                name: $0.state.name, key: "\($0.state.key)", isJoined: true, report: nil, isClientNode: true)
        }
    }
}

extension FleetService {
    /// Returns the nodes of a site, sorted by name.
    /// - Throws: `CommandFailure` if there are none.
    func diagnosticTargets(ofSite name: String) throws -> [DiagnosticTarget] {
        try office.value.inventory.checkReadable()
        let record = environment.inventory.sites[name]
        var targets = (record?.nodes ?? []).map { node in
            let row = (try? NodeID(parsing: node.key)).flatMap { table.value.rows[$0] }
            let member = office.value.inventory.read { $0.member(key: node.key) }?.value.value
            return DiagnosticTarget(
                name: node.name, key: node.key, isJoined: member?.credential != nil,
                report: row?.isOffline(now: clock.milliseconds) == false ? row?.signed.report : nil)
        }
        if record == nil {
            targets = reports { $0 == name }.filter {
                !environment.inventory.revokedKeys.contains("\($0.node)")
            }
            .map { DiagnosticTarget(name: $0.report.name, key: "\($0.node)", isJoined: false, report: nil) }
        }
        guard !targets.isEmpty else {
            throw record == nil
                ? CommandFailure(.usage, "there is no site named \(name); see edgenode site list")
                : CommandFailure(.incomplete, "no node has joined \(name) yet")
        }
        return targets.sorted { ($0.name, $0.key) < ($1.name, $1.key) }
    }
}
