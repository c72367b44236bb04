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

    /// Whether the head office's replies reach this node, which can then pass requests on to its neighbors.
    private var isConnected: Bool { isJoined && report?.sections != nil && report?.isIndirect == false }

    /// Returns the result for a node that cannot be asked, or nil.
    func obstacle(among site: [DiagnosticTarget]) -> SiteDiagnosis.Node? {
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
            "it reports through another node, such as a regional parent, which cannot pass the request on; "
                + "connect one node of the site to the head office")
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
