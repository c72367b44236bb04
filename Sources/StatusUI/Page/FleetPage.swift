import Fleet
import StatusReport

/// The sites and rollouts: a section of the status page, a page with all sites, and a page for each site.
struct FleetPage {
    /// The numbers of sites and of problems on the status page.
    private static let (fewSites, fewProblems) = (50, 5)

    let fleet: FleetStatus
    let order: Table.Order

    /// One line for each site with a problem. Offline sites share a line.
    var problems: [String] {
        func link(_ site: FleetStatus.Site) -> String {
            "<a href=\"\(Markup.escaped(Table.link("site", site.name)))\">\(Markup.escaped(site.name))</a>"
        }
        func rest(_ count: Int) -> String { "<a href=\"/?fleet\">\(count - Self.fewProblems) more</a>" }
        let (offline, troubled) = (
            fleet.sites.filter { $0.state == .offline }, fleet.sites.filter { $0.state == .problem }
        )
        var lines = troubled.prefix(Self.fewProblems).map {
            "\(link($0)): \(Markup.escaped($0.problems.first ?? ""))"
        }
        if troubled.count > Self.fewProblems { lines.append("Problems at \(rest(troubled.count))") }
        if !offline.isEmpty {
            let names = offline.prefix(Self.fewProblems).map(link).joined(separator: ", ")
            lines.insert(
                "Offline: \(names)" + (offline.count > Self.fewProblems ? " and \(rest(offline.count))" : ""),
                at: 0)
        }
        return lines
    }

    var section: String {
        let more =
            fleet.sites.count > Self.fewSites
            ? "<p><a href=\"/?fleet\">All \(fleet.sites.count) sites</a></p>" : ""
        return overview + Markup.section("Sites", grid.html(order, limit: Self.fewSites) + more)
    }

    var html: String {
        let sites = fleet.sites.isEmpty ? "<p>No site has reported to this node.</p>" : grid.html(order)
        return StatusPage.whole(
            title: "Fleet", refresh: true, "<h1>Fleet</h1>\(overview)\(Markup.section("Sites", sites))")
    }

    private var overview: String {
        guard !fleet.sites.isEmpty || !fleet.rollouts.isEmpty else { return "" }
        let states = FleetStatus.State.allCases.reversed().map { state in
            (label: state.rawValue, count: fleet.sites.count { $0.state == state }, tone: Self.tone(state))
        }
        let cards = fleet.rollouts.map { rollout in
            Self.card(
                "\(rollout.name), revision \(rollout.revision)", rollout.complete, of: rollout.sites,
                "complete",
                RolloutProgress.State.allCases.reversed().map {
                    (RolloutProgress($0).label, rollout.states[$0.rawValue] ?? 0, Self.tone($0))
                })
        }
        let ok = fleet.sites.count { $0.state == .ok }
        return
            "<div class=\"cards\">\(Self.card("Sites", ok, of: fleet.sites.count, "ok", states))\(cards.joined())</div>"
    }

    private static func card(
        _ title: String, _ count: Int, of total: Int, _ word: String,
        _ parts: [(label: String, count: Int, tone: Table.Tone)]
    ) -> String {
        let parts = parts.filter { $0.count > 0 }
        return """
            <article><h2>\(Markup.escaped(title))</h2><p class="big">\(count) <small>of \(total) \(word)</small></p>
            <div class="bar">\(parts.map { "<i class=\"\($0.tone.rawValue)\" style=\"flex:\($0.count)\"></i>" }.joined())</div>
            <p>\(parts.map { "<span class=\"tag \($0.tone.rawValue)\">\($0.count) \($0.label)</span>" }.joined(separator: " "))</p></article>
            """
    }

    /// The sites with the most urgent state come first.
    private var grid: Table {
        let sites = fleet.sites.sorted { (Self.rank($0.state), $0.name) < (Self.rank($1.state), $1.name) }
        return Table(
            id: "sites",
            heads: ["site", "state"] + fleet.rollouts.map(\.name) + [
                "last seen", "version", "store", "WAN", "saved", "alarms",
            ],
            rows: sites.map { site in
                [Table.Cell(site.name, link: Table.link("site", site.name)), Self.cell(site.state)]
                    + fleet.rollouts.map {
                        site.rollouts[$0.name].map(Self.cell) ?? Table.Cell("", number: 1000)
                    } + [
                        Self.age(site.lastSeenSeconds), Table.Cell(site.versions.joined(separator: ", ")),
                        Self.store(site.total(\.storeBytes), of: site.total(\.storeLimit)),
                        Table.Cell(bytes: site.total(\.wanBytes)), Table.Cell(bytes: site.savedBytes),
                        Table.Cell(
                            site.lastSeenSeconds == nil ? "unknown" : "\(site.alarms)",
                            number: Int64(site.alarms)),
                    ]
            })
    }

    /// Returns nil if there is no such site.
    func html(ofSite name: String) -> String? {
        guard let site = fleet.sites.first(where: { $0.name == name }) else { return nil }
        let nodes = Table(
            id: "nodes", heads: ["node", "state", "last seen", "version", "store", "served", "WAN", "key"],
            rows: site.nodes.map { node in
                [
                    Table.Cell(node.name), Self.cell(node.state), Self.age(node.lastSeenSeconds),
                    Table.Cell(node.health?.version ?? ""),
                    Self.store(node.health?.storeBytes, of: node.health?.storeLimit),
                    Table.Cell(bytes: node.health?.servedBytes), Table.Cell(bytes: node.health?.wanBytes),
                    Table.Cell(node.key),
                ]
            })
        let state = "\(site.state.rawValue), last seen \(Self.age(site.lastSeenSeconds).text)"
        return StatusPage.whole(
            title: site.name, refresh: true,
            """
            <h1>\(Markup.escaped(site.name)) <small>\(Markup.escaped(site.labels.joined(separator: " ")))</small></h1>
            <div class="banner \(Self.tone(site.state).rawValue)"><p class="state">\(state)</p>\
            \(site.problems.map { "<p>\(Markup.escaped($0))</p>" }.joined())</div>
            \(Markup.section("Rollouts", Self.table(of: site.rollouts).html(order)))\(Markup.section("Nodes", nodes.html(order)))
            """)
    }

    static func table(of rollouts: [String: RolloutProgress]) -> Table {
        Table(
            id: "rollouts", heads: ["rollout", "state", "active revision", "size", "details"],
            rows: rollouts.sorted { $0.key < $1.key }.map { name, progress in
                [
                    Table.Cell(name), cell(progress),
                    Table.Cell(
                        progress.activeRevision.map(String.init) ?? "none",
                        number: Int64(progress.activeRevision ?? 0)),
                    Table.Cell(bytes: progress.totalBytes),
                    Table.Cell(
                        progress.detail ?? progress.secondsLeft.map { "\(Markup.duration($0)) left" } ?? ""),
                ]
            })
    }

    // MARK: cells

    private static func rank(_ state: FleetStatus.State) -> Int64 {
        Int64(FleetStatus.State.allCases.firstIndex(of: state) ?? 0)
    }

    private static func tone(_ state: FleetStatus.State) -> Table.Tone {
        switch state {
        case .offline: .bad
        case .problem: .warn
        case .unknown: .soft
        case .ok: .good
        }
    }

    private static func tone(_ state: RolloutProgress.State) -> Table.Tone {
        switch state {
        case .failed: .bad
        case .rolledBack: .warn
        case .fetching: .busy
        case .pending, .waiting, .untargeted: .soft
        case .complete: .good
        }
    }

    private static func cell(_ state: FleetStatus.State) -> Table.Cell {
        Table.Cell(state.rawValue, tone: tone(state), number: rank(state))
    }

    private static func cell(_ progress: RolloutProgress) -> Table.Cell {
        let rank = RolloutProgress.State.allCases.firstIndex(of: progress.state) ?? 0
        return Table.Cell(
            progress.label, tone: tone(progress.state), number: Int64(rank * 101 + (progress.percent ?? 0)))
    }

    private static func age(_ seconds: Int?) -> Table.Cell {
        Table.Cell(
            seconds.map { "\(Markup.duration($0)) ago" } ?? "never", number: seconds.map(Int64.init) ?? .max)
    }

    private static func store(_ used: Int64?, of limit: Int64?) -> Table.Cell {
        guard let used, let limit else { return Table.Cell(bytes: used) }
        return Table.Cell("\(Markup.bytes(used)) of \(Markup.bytes(limit))", number: used)
    }
}
