import FleetModel
import StatusUI

/// The sites and rollouts: a section of the status page, and a page with all sites.
struct FleetPage {
    /// The numbers of sites, of problems and of failed pulls on the status page.
    private static let fewSites = 20
    private static let fewProblems = 5
    private static let fewPulls = 3

    let fleet: FleetStatus
    let order: Table.Order
    var filter = SiteFilter()
    /// The bytes that this node has sent to cluster members.
    var sentToPeers: Int64?

    /// The headline of the status page, with the most severe problems. Empty without sites.
    var banner: String {
        let problems = ProblemList(groups: ProblemGroup.problems(at: fleet.sites))
        let pulls = ProblemList(groups: ProblemGroup.failedPulls(at: fleet.sites))
        return banner(
            with: problems.lines(limit: Self.fewProblems, noun: "problem") + alarmHint
                + pulls.lines(limit: Self.fewPulls, noun: "failed pull"))
    }

    /// Whether the section has the fleet's figure for the saved traffic.
    var showsSavings: Bool { fleet.sites.contains { $0.usage?.savedBytes != nil } }

    var section: String {
        guard !fleet.sites.isEmpty else { return overview }
        return overview + Markup.section("Sites", sites(pageSize: Self.fewSites, problems: []))
            + "<h2 class=\"part\">This node</h2>"
    }

    var page: Page {
        let none =
            "<p>This node has no sites. To enroll one, run on the head office:</p><code>sudo edgenode site add NAME</code>"
        let problems = ProblemGroup.problems(at: fleet.sites)
        let pulls = ProblemGroup.failedPulls(at: fleet.sites)
        let summary =
            banner(with: alarmHint) + ProblemList(groups: problems).section("Problems", id: "problems", order)
            + ProblemList(groups: pulls).section("Failed pulls", id: "pulls", order) + overview
        let list = fleet.sites.isEmpty ? none : sites(pageSize: Table.pageSize, problems: problems + pulls)
        return Page(
            title: "Fleet", refresh: true,
            "<h1>Fleet</h1>\(filter.query.isEmpty ? summary : "")\(Markup.section("Sites", list))")
    }

    private var alarmHint: [String] { fleet.sites.alarmHint.map { [Markup.escaped($0)] } ?? [] }

    private func banner(with problems: [String]) -> String {
        guard !fleet.sites.isEmpty else { return "" }
        let offline = fleet.sites.filter { $0.state == .offline }.map(\.name)
        let lines =
            (offline.isEmpty
                ? [] : ["Offline: \(ProblemList.links(to: offline, all: "/?fleet&state=offline"))"])
            + problems
        let states = Set(fleet.sites.map(\.state))
        let tone: Table.Tone =
            if states.contains(.offline) || states.contains(.problem) {
                .bad
            } else if fleet.sites.contains(where: { !$0.failedPulls.isEmpty || !$0.problems.isEmpty }) {
                .warn
            } else { states.contains(.unknown) ? .soft : .good }
        return Markup.banner(tone, fleet.stateSummary + ".", lines: lines)
    }

    private var overview: String {
        guard !fleet.sites.isEmpty || !fleet.rollouts.isEmpty else { return "" }
        let cards =
            [FleetCards.sites(fleet.sites), FleetCards.savings(fleet.sites, sentToPeers: sentToPeers)]
            + fleet.rollouts.map {
                FleetCards.progress(
                    of: $0, title: "\($0.name), revision \($0.label(ofRevision: $0.revision))")
            }
        return "<div class=\"cards\">\(cards.joined())</div>"
    }

    /// The sites with the most urgent state come first.
    private func sites(pageSize: Int, problems: [ProblemGroup]) -> String {
        let shown = filter.select(from: fleet.sites, problems: problems) { $0.state.rawValue }
        let table = Table.sites(shown.mostUrgentFirst, rollouts: fleet.rollouts, in: .page)
        let form = filter.form(
            page: ("fleet", ""), states: FleetStatus.State.allCases.map(\.rawValue), sites: fleet.sites,
            problems: problems, matching: shown.count)
        return form + table.html(order, pageSize: pageSize)
    }
}
