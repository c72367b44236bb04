import FleetModel

/// The sites and rollouts: a section of the status page, and a page with all sites.
struct FleetPage {
    /// The numbers of sites and of problems on the status page.
    private static let (fewSites, fewProblems) = (20, 5)

    let fleet: FleetStatus
    let order: Table.Order
    var filter = SiteFilter()
    /// The bytes that this node has sent to cluster members.
    var sentToPeers: Int64?

    /// One line for each site with a problem. Offline sites share a line.
    var problems: [String] {
        func link(_ site: FleetStatus.Site) -> String {
            Markup.link(Table.link("site", site.name), site.name)
        }
        func rest(_ sites: [FleetStatus.Site], _ query: String = "") -> String {
            Markup.link("/?fleet\(query)", "\(sites.count - Self.fewProblems) more")
        }
        let (offline, troubled) = (
            fleet.sites.filter { $0.state == .offline },
            fleet.sites.filter { $0.state == .problem || !$0.warnings.isEmpty }
        )
        var lines = troubled.prefix(Self.fewProblems).map {
            "\(link($0)): \(Markup.escaped($0.problems.first ?? ""))"
        }
        if troubled.count > Self.fewProblems { lines.append("Problems at \(rest(troubled))") }
        if !offline.isEmpty {
            let names = offline.prefix(Self.fewProblems).map(link).joined(separator: ", ")
            lines.insert(
                "Offline: \(names)"
                    + (offline.count > Self.fewProblems ? " and \(rest(offline, "&state=offline"))" : ""),
                at: 0)
        }
        return lines
    }

    var section: String {
        guard !fleet.sites.isEmpty else { return overview }
        let more =
            fleet.sites.count > Self.fewSites
            ? "<p><a href=\"/?fleet\">All \(fleet.sites.count) sites</a></p>" : ""
        return overview + Markup.section("Sites", sites(limit: Self.fewSites) + more)
            + "<h2 class=\"part\">This node</h2>"
    }

    var page: Page {
        let none =
            "<p>This node has no sites. To enroll one, run on the head office:</p><code>sudo edgenode site add NAME</code>"
        return Page(
            title: "Fleet", refresh: true,
            "<h1>Fleet</h1>\(overview)\(Markup.section("Sites", fleet.sites.isEmpty ? none : sites(limit: .max)))"
        )
    }

    private var overview: String {
        guard !fleet.sites.isEmpty || !fleet.rollouts.isEmpty else { return "" }
        let cards =
            [FleetCards.sites(fleet.sites), FleetCards.savings(fleet.sites, sentToPeers: sentToPeers)]
            + fleet.rollouts.map { FleetCards.progress(of: $0, title: "\($0.name), revision \($0.revision)") }
        return "<div class=\"cards\">\(cards.joined())</div>"
    }

    /// The sites with the most urgent state come first.
    private func sites(limit: Int) -> String {
        let shown = fleet.sites.filter { filter.matches($0, in: $0.state.rawValue) }
        let table = Table(
            id: "sites",
            heads: ["site", "state"] + fleet.rollouts.map(\.name) + [
                "last seen", "version", "store", "WAN", "saved", "alarms", "labels",
            ], rows: shown.map(row))
        let states = FleetStatus.State.allCases.map(\.rawValue)
        return filter.form(page: ("fleet", ""), states: states, sites: fleet.sites, matching: shown.count)
            + table.sorted(by: 1).html(order, limit: limit)
    }

    private func row(_ site: FleetStatus.Site) -> [Table.Cell] {
        let rollouts = fleet.rollouts.map {
            site.rollouts[$0.name].map { Table.Cell(progress: $0) } ?? Table.Cell("", number: 1000)
        }
        let labels = site.labels + (site.enrolled == false ? ["(not enrolled)"] : [])
        let figures = [
            Table.Cell(age: site.lastSeenSeconds), Table.Cell(site.versions.joined(separator: ", ")),
            Table.Cell(bytes: site.total(\.storeBytes), of: site.total(\.storeLimit)),
            Table.Cell(usage: site.usage), Table.Cell(bytes: site.usage?.savedBytes),
            Table.Cell(
                site.lastSeenSeconds == nil ? "unknown" : "\(site.alarms)", number: Int64(site.alarms)),
            Table.Cell(labels.joined(separator: " ")),
        ]
        return [Table.Cell(site: site), Table.Cell(state: site.state)] + rollouts + figures
    }
}
