import FleetModel

/// The page of one site: its problems, rollouts and nodes.
struct SitePage {
    let site: FleetStatus.Site
    let order: Table.Order

    var page: Page {
        let seen = site.lastSeenSeconds.map { "last seen \(Markup.duration($0)) ago" } ?? "has never reported"
        let labels = site.labels.map { Markup.link("/?fleet&" + Table.query("label", $0), $0) }
        let facts = [site.timeZone, site.enrolled == false ? "not in the inventory" : nil].compactMap(\.self)
        return Page(
            title: site.name, refresh: true,
            """
            <h1>\(Markup.escaped(site.name))</h1><p class="soft">\((labels + facts.map(Markup.escaped)).joined(separator: " · "))</p>
            <div class="banner \(Table.Tone(site.state).rawValue)"><p class="state">\(site.state.rawValue), \(seen)</p>\
            \(site.problems.map { "<p>\(Markup.escaped($0))</p>" }.joined())</div>
            \(Markup.section("Rollouts", Self.table(of: site.rollouts, isLinked: true).html(order)))\
            \(Markup.section("Nodes", nodes.html(order)))
            """)
    }

    private var nodes: Table {
        Table(
            id: "nodes",
            heads: ["node", "state", "last seen", "version", "clock", "store", "served", "WAN", "key"],
            rows: site.nodes.map { node in
                [
                    Table.Cell(node.name + (node.cloned == true ? " (cloned)" : "")),
                    Table.Cell(state: node.state),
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

    /// - Parameter isLinked: whether this node has the rollouts' pages.
    static func table(of rollouts: [String: RolloutProgress], isLinked: Bool) -> Table {
        Table(
            id: "rollouts", heads: ["rollout", "state", "active revision", "size", "details"],
            rows: rollouts.sorted { $0.key < $1.key }.map { name, progress in
                [
                    Table.Cell(name, link: isLinked ? Table.link("rollout", name) : nil),
                    Table.Cell(progress: progress),
                    Table.Cell(revisionOf: progress), Table.Cell(bytes: progress.totalBytes),
                    Table.Cell(detailOf: progress),
                ]
            })
    }
}
