import FleetModel
import FleetPlan
import Gossip

/// A regional parent. It passes sealed requests on, unless it runs an older release. It then answers its sites from the
/// lists that it has, and forwards their reports.
final class SimulatedParent {
    static let name = "region"

    var isUp = true
    var isLinkUp = true
    var passesSealedRequests = true
    private let office: SimulatedHeadOffice
    private var lists: [String: Rollout] = [:]
    private var unforwarded: [SimulatedReport] = []

    init(below office: SimulatedHeadOffice) { self.office = office }

    var isConnected: Bool { isUp && isLinkUp && office.isUp }

    /// The builds that the head office lets this parent fetch for a site.
    func available(for site: SimulatedSite) -> BuildSet {
        let behind = office.regionalParents.nodes(behind: Self.name)
        guard isConnected, site.nodes.contains(where: { behind.contains($0.key) }) else { return BuildSet() }
        return office.available(for: site.context.platform)
    }

    /// Answers a report that is not sealed.
    func answer(_ report: SimulatedReport) -> SimulatedReply {
        unforwarded.removeAll { $0.signed.node == report.signed.node }
        unforwarded.append(report)
        return SimulatedReply(to: report.signed.report, lists: lists)
    }

    /// Reports to the head office, and forwards the reports of this round.
    func synchronize() {
        defer { unforwarded = [] }
        guard isConnected else { return }
        for report in unforwarded { _ = office.answer(report, through: Self.name) }

        let site = SiteIdentity(name: Self.name)
        var report = NodeReport(name: Self.name, site: site, interval: SimulatedWorld.interval)
        report.isRelay = true
        report.rollouts = lists.mapValues {
            NodeReport.Entry(serial: $0.serial, RolloutProgress(.untargeted))
        }
        for list in SimulatedReply(to: report, lists: office.disk.lists).lists { lists[list.name] = list }
    }
}
