import FleetModel
import Support

/// The metrics of the sites that report to this node.
package struct FleetMetrics: Metric {
    let fleet: FleetStatus

    package func render(into text: inout String) {
        func gauge(_ name: String, _ help: String, _ series: [(labels: [(String, String)], value: Int64?)]) {
            MetricText.family(name, help, series, into: &text)
        }
        func bySite(_ name: String, _ help: String, _ value: (FleetStatus.Site) -> Int64?) {
            gauge(name, help, fleet.sites.map { ([("site", $0.name)], value($0)) })
        }
        bySite(
            "edgenode_site_up", "1 if the site reports, 0 if it is offline; absent if it has never reported."
        ) {
            $0.lastSeenSeconds == nil ? nil : $0.state == .offline ? 0 : 1
        }
        bySite("edgenode_site_last_seen_seconds", "Seconds since the site's last report.") {
            $0.lastSeenSeconds.map(Int64.init)
        }
        bySite("edgenode_site_problems", "The site's errors, without its warnings and alarms.") {
            $0.lastSeenSeconds == nil ? nil : Int64($0.errorCount)
        }
        gauge(
            "edgenode_site_problem",
            "The site's problems by their code. An unacknowledged alarm has the severity event.",
            fleet.sites.flatMap(Self.problemSeries))
        gauge(
            "edgenode_site_client_nodes", "The site's client nodes by their state; absent if it has none.",
            fleet.sites.flatMap(Self.clientNodeSeries))
        bySite(
            "edgenode_site_enrolled",
            "1 if the site is in the site list, 0 if not; absent without a site list."
        ) {
            $0.enrolled.map { $0 ? 1 : 0 }
        }
        bySite("edgenode_site_cloned", "1 if several machines have used the key of one of the site's nodes.")
        {
            $0.nodes.compactMap(\.cloned).map { Int64($0 ? 1 : 0) }.max()
        }
        bySite(
            "edgenode_site_clock_skew_seconds",
            "How far the site's least accurate clock is ahead of this node's."
        ) {
            $0.nodes.compactMap(\.clockSkewSeconds).max { abs($0) < abs($1) }.map { Int64($0) }
        }
        bySite("edgenode_site_store_bytes", "Disk space used by the site's stores.") {
            $0.total(\.storeBytes)
        }
        bySite("edgenode_site_store_limit_bytes", "How large the site's stores can grow.") {
            $0.total(\.storeLimit)
        }
        bySite(
            "edgenode_site_wan_bytes",
            "Content bytes that the site has received over the WAN since its nodes started."
        ) {
            $0.total(\.wanBytes)
        }
        bySite(
            "edgenode_site_link_bytes",
            "All WAN traffic of the site since its nodes started, in both directions; absent if one runs release 0.4.0."
        ) {
            $0.usage.flatMap { $0.isPartial ? nil : $0.linkBytes }
        }
        bySite(
            "edgenode_site_saved_bytes",
            "Bytes served to the site's clients and to other zones minus its other WAN traffic, but at least 0; an upper bound if a node runs release 0.4.0."
        ) {
            $0.usage?.mostSavedBytes
        }
        gauge(
            "edgenode_rollout_revision", "The number of the rollout's current revision.",
            fleet.rollouts.map { ([("rollout", $0.name)], Int64($0.revision)) })
        gauge(
            "edgenode_rollout_wan_bytes",
            "WAN traffic of the sites for the current revision, in both directions.",
            fleet.rollouts.map { ([("rollout", $0.name)], $0.wanBytes) })
        gauge(
            "edgenode_rollout_plain_bytes",
            "Bytes that plain pulls of the current revision would have transferred to the same sites.",
            fleet.rollouts.map { ([("rollout", $0.name)], $0.plainBytes) })
        gauge(
            "edgenode_rollout_sites", "Targeted sites, by their state with the current revision.",
            fleet.rollouts.flatMap { rollout in
                RolloutProgress.State.allCases.filter { $0 != .untargeted }.map {
                    (
                        [("rollout", rollout.name), ("state", $0.rawValue)],
                        Int64(rollout.states[$0.rawValue] ?? 0)
                    )
                }
            })
        var lasting: [String: [String: Int64]] = [:]
        for (rollout, progress) in fleet.sites.flatMap(\.rollouts) {
            for whole in progress.wholeLayers ?? [] where whole.lasting {
                lasting[rollout, default: [:]][whole.reason, default: 0] += 1
            }
        }
        gauge(
            "edgenode_rollout_sites_without_deltas",
            "Sites that got whole layers of the current revision for a lasting reason; absent if none reports one.",
            lasting.sorted { $0.key < $1.key }.flatMap { rollout, counts in
                counts.sorted { $0.key < $1.key }.map {
                    ([("rollout", rollout), ("reason", $0.key)], $0.value)
                }
            })
    }

    private static func clientNodeSeries(of site: FleetStatus.Site) -> [(
        labels: [(String, String)], value: Int64?
    )] {
        guard let nodes = site.clientNodes else { return [] }
        return [("on", nodes.on), ("off", nodes.off), ("unknown", nodes.unknown)].map { state, count in
            ([("site", site.name), ("state", state)], Int64(count))
        }
    }

    private static func problemSeries(of site: FleetStatus.Site) -> [(
        labels: [(String, String)], value: Int64?
    )] {
        let kinds = site.problems.map { [$0.problem.code, $0.severity.rawValue] }
        let counts = Dictionary(kinds.map { ($0, Int64(1)) }, uniquingKeysWith: +)
        return counts.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map { kind, count in
            ([("site", site.name), ("code", kind[0]), ("severity", kind[1])], count)
        }
    }
}
