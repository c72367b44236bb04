import FleetConfig  // keep
import FleetModel
import NodeConfig
import NodeRuntime
import StatusModel
import Support

/// The findings of `edgenode doctor` about the sites that report to a head office.
enum FleetChecks {
    static func findings(_ fleet: FleetStatus, _ configuration: NodeConfiguration) -> [Finding] {
        var findings: [Finding] = []
        let remedy = "check them with edgenode fleet, then run: sudo edgenode site adopt --all"
        let outside = fleet.sites.filter { $0.enrolled == false }.map(\.name)
        // A node with a parent only relays the reports of its sites.
        let isOpenHeadOffice =
            !fleet.rollouts.isEmpty && fleet.candidates == nil && configuration.parents.isEmpty
            && !configuration.fleet.requiresLogin
        if !outside.isEmpty {
            findings.append(
                .warning(
                    "fleet",
                    "rollouts count sites that are not in the site list: \(abridged(outside, to: 5))", remedy)
            )
        } else if isOpenHeadOffice, !fleet.sites.isEmpty {
            findings.append(
                .warning("fleet", "there is no site list, so any client can report as a site", remedy))
        }
        if let candidates = fleet.candidates, !candidates.isEmpty {
            findings.append(
                .warning(
                    "fleet",
                    "nodes outside the site list report, and get no rollouts: \(abridged(candidates.map(\.site), to: 5))",
                    "see edgenode fleet, and adopt those that are yours"))
        }
        if let notice = fleet.recovery?.notice {
            findings.append(.warning("fleet", notice, "edgenode fleet shows which sites have reported"))
        }
        if configuration.fleet.trustsReturns {
            findings.append(
                .warning(
                    "fleet",
                    "anyone with a backup of this head office can change its sites, settings and rollouts",
                    "remove fleet.trust_returns"))
        }
        return findings
    }
}
