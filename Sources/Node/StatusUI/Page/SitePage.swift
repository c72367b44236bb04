import FleetModel

/// The page of one site: its problems, failed pulls, rollouts and nodes.
struct SitePage {
    let site: FleetStatus.Site
    let rollouts: [FleetStatus.Summary]
    let order: Table.Order

    var page: Page {
        let seen = site.lastSeenSeconds.map { "last seen \(Markup.duration($0)) ago" } ?? "has never reported"
        let labels = site.labels.map { Markup.link("/?fleet&" + Table.query("label", $0), $0) }
        let facts = [site.timeZone, site.enrolled == false ? "not in the site list" : nil].compactMap(\.self)
        let banner = Markup.banner(
            Table.Tone(site.state), "\(site.state.rawValue), \(seen)",
            lines: site.problems.map(Markup.escaped))
        return Page(
            title: site.name, refresh: true,
            """
            <h1>\(Markup.escaped(site.name))</h1><p class="soft">\((labels + facts.map(Markup.escaped)).joined(separator: " · "))</p>
            \(banner)\(outputs)\(Self.failedPulls(site.failedPulls))
            \(Markup.section("Rollouts", Self.table(of: site.rollouts, summaries: rollouts).html(order)))\
            \(Markup.section("Nodes", nodes.html(order)))
            """)
    }

    private var outputs: String {
        site.rollouts.sorted { $0.key < $1.key }.map { name, progress in
            Markup.section(
                "Output of the failed program of \(name)", progress.run?.output.map(Markup.code) ?? "")
        }.joined()
    }

    private var nodes: Table {
        Table(
            id: "nodes",
            heads: [
                "node", "state", "address", "last seen", "edgenode", "clock", "store", "served", "WAN", "key",
            ],
            rows: site.nodes.map { node in
                [
                    Table.Cell(node.name + (node.cloned == true ? " (cloned)" : "")),
                    Table.Cell(state: node.state), Table.Cell(node.address ?? "unknown"),
                    Table.Cell(age: node.lastSeenSeconds), Table.Cell(node.health?.version ?? ""),
                    Self.clock(of: node),
                    Table.Cell(bytes: node.health?.storeBytes, of: node.health?.storeLimit),
                    Table.Cell(bytes: node.health?.servedBytes),
                    Table.Cell(usage: node.health.flatMap { WANUsage([$0]) }),
                    Table.Cell(node.key),
                ]
            })
    }

    private static func clock(of node: FleetStatus.Node) -> Table.Cell {
        guard let skew = node.clockSkewSeconds else { return Table.Cell("unknown") }
        let text =
            abs(skew) < 60 ? "in sync" : "\(Markup.duration(Int(abs(skew)))) \(skew > 0 ? "ahead" : "behind")"
        return Table.Cell(text + (node.timeZone.map { ", \($0)" } ?? ""), number: Int64(skew))
    }

    static func failedPulls(_ pulls: [FailedPull]) -> String {
        Markup.section(
            "Failed pulls", pulls.map { "<p class=\"bad\">\(Markup.escaped($0.summary))</p>" }.joined())
    }

    /// - Parameter summaries: the rollouts whose pages this node has.
    static func table(of rollouts: [String: RolloutProgress], summaries: [FleetStatus.Summary]) -> Table {
        Table(
            id: "rollouts", heads: ["rollout", "state"] + Table.outcomeHeads + ["size", "details"],
            rows: rollouts.sorted { $0.key < $1.key }.map { name, progress in
                let summary = summaries.first { $0.name == name }
                let link = summary == nil ? nil : Table.link("rollout", name)
                return [Table.Cell(name, link: link), Table.Cell(progress: progress)]
                    + Table.outcome(of: progress, in: summary)
                    + [Table.Cell(bytes: progress.totalBytes), Table.Cell(detailOf: progress)]
            })
    }
}
