import FleetModel
import StatusUI

/// The page of one site: its problems, failed pulls, rollouts, machines and nodes.
struct SitePage {
    let site: FleetStatus.Site
    let rollouts: [FleetStatus.Summary]
    let order: Table.Order
    var machines = MachineList()

    var page: Page {
        let seen = site.lastSeenSeconds.map { "last seen \(Markup.duration($0)) ago" } ?? "has never reported"
        let labels = site.labels.map { Markup.link("/?fleet&" + Table.query("label", $0), $0) }
        let facts = [site.timeZone, site.enrolled == false ? "not in the site list" : nil].compactMap(\.self)
        let banner = Markup.banner(
            Table.Tone(site.state), "\(site.state.rawValue), \(seen)",
            lines: (site.problems.map(\.line) + [[site].alarmHint].compactMap(\.self)).map(Markup.escaped))
        return Page(
            title: site.name, refresh: true,
            """
            <h1>\(Markup.escaped(site.name))</h1><p class="soft">\((labels + facts.map(Markup.escaped)).joined(separator: " · "))</p>
            \(banner)\(outputs)\(Self.failedPulls(site.failedPulls))
            \(Markup.section("Rollouts", Table.rollouts(atSite: site.rollouts, summaries: rollouts, in: .page).html(order)))\
            \(Markup.section("Nodes", Table.nodes(site.nodes, in: .page).html(order)))\
            \(Markup.section("Machines", Table.machines(machines, in: .page).html(order)))
            """)
    }

    private var outputs: String {
        site.rollouts.sorted { $0.key < $1.key }.map { name, progress in
            Markup.section(
                "Output of the failed program of \(name)", progress.run?.output.map(Markup.code) ?? "")
        }.joined()
    }

    static func failedPulls(_ pulls: [FailedPull]) -> String {
        Markup.section(
            "Failed pulls", pulls.map { "<p class=\"bad\">\(Markup.escaped($0.summary))</p>" }.joined())
    }
}
