import FleetModel
import StatusUI
import Support

/// The page of one rollout: the progress of its newest revision, the content of any revision, and its history.
struct RolloutPage {
    private static let fewSites = 20
    private static let namesPerPage = 1000

    let rollout: FleetStatus.Summary
    /// The targeted sites.
    let sites: [FleetStatus.Site]
    /// Nil if the viewer may not read it.
    let history: RolloutHistory?
    /// Nil unless the viewer has asked for the list of sites.
    let filter: SiteFilter?
    let order: Table.Order

    private var link: String { Table.link("rollout", rollout.name) }

    private var actions: RolloutActions { RolloutActions(rollout: rollout, history: history) }
    private var newest: RolloutHistory.Revision? {
        history?.revisions.last { $0.revision == rollout.revision }
    }

    var page: Page {
        let failures = ProblemGroup.failures(of: rollout.name, at: sites)
        let pulls = ProblemGroup.failedPulls(at: sites)
        let list = Markup.section("Sites", siteList(problems: failures + pulls))
        var body = list
        if filter == nil {
            let canaries = table(of: sites.filter(rollout.isCanary), id: "canaries")
            body = [
                ProblemList(groups: failures, sitesLink: link).section("Failures", id: "failures", order),
                ProblemList(groups: pulls, sitesLink: link)
                    .section("Failed pulls at its sites", id: "pulls", order),
                missingContent, cards, actions.section,
                Markup.section("Canaries", canaries.html(order, pageSize: Self.fewSites)),
                list, newestContent, revisions,
            ].joined()
        }
        return Page(
            title: rollout.name, refresh: true,
            "<h1>\(Markup.escaped(rollout.name)) <small>rollout</small></h1>\(banner)\(body)")
    }

    private var banner: String {
        let released = history?.revisions.last { $0.outcome == .released }
        let state =
            rollout.promoted
            ? "is released"
            : "is on trial at the canary sites"
                + (released.map { "; the others get revision \(rollout.label(ofRevision: $0.revision))" }
                    ?? "")
        let failed = rollout.states[RolloutProgress.State.failed.rawValue] ?? 0
        let stock = rollout.stock?.revisions.first?.state ?? .complete
        let isComplete = rollout.sites > 0 && rollout.complete == rollout.sites && stock == .complete
        let tone: Table.Tone = failed > 0 || stock == .incomplete ? .bad : isComplete ? .good : .busy
        let failures = "It failed at \(Markup.link(link + "&state=failed", pluralize(failed, "site")))."
        let lines = [
            failed > 0 ? failures : nil, trial,
            Self.origin(created: rollout.created, restores: rollout.restores, newest),
        ]
        return Markup.banner(
            tone, "Revision \(rollout.label(ofRevision: rollout.revision)) \(state).",
            lines: lines.compactMap(\.self))
    }

    /// What the other sites are waiting for.
    private var trial: String? {
        guard !rollout.promoted else { return nil }
        if let seconds = rollout.canarySecondsLeft { return "Canary time left: \(Markup.duration(seconds))." }
        guard sites.contains(where: rollout.isCanary) else {
            return "No site matches the canaries. Create the rollout again, or promote it."
        }
        return newest?.canarySeconds.map {
            "The canary time of \(Markup.duration($0)) starts when all canaries are complete and online."
        }
    }

    private var missingContent: String {
        let unfinished = rollout.stock?.revisions.filter { $0.state != .complete } ?? []
        let paragraphs = unfinished.map { stock in
            let sentence = stock.summary.prefix(1).uppercased() + stock.summary.dropFirst()
            let items = stock.details.map { "<li>\(Markup.escaped($0))</li>" }.joined()
            return "<p>\(Markup.escaped(sentence)).</p>" + (items.isEmpty ? "" : "<ul>\(items)</ul>")
        }
        return Markup.section("Content at the head office", paragraphs.joined())
    }

    private var cards: String {
        """
        <div class="cards">\(FleetCards.progress(of: rollout, title: "Sites"))\(FleetCards.transfer(of: rollout, sites.map(rollout.progress)))\
        <article><h2>Delivery</h2>\(Self.describe(rollout.delivery))</article></div>
        """
    }

    private var newestContent: String {
        let hidden =
            "<p>To see the content and the history, \(Markup.link("/?login", "log in")) as a user who may pull all content.</p>"
        let images = rollout.images.map { Table($0, in: .page, [.plain("image") { $0 }]) }
        return newest.map(content(of:))
            ?? Markup.section("Content", images?.html ?? hidden)
    }

    /// Returns nil if the history does not have the revision.
    func page(ofRevision number: Int) -> Page? {
        guard let revision = history?.revisions.last(where: { $0.revision == number }) else { return nil }
        let origin = Self.origin(created: revision.created, restores: revision.restores, revision)
        return Page(
            title: "\(rollout.name), revision \(number)", refresh: false,
            """
            <h1>\(Markup.link(link, rollout.name)) <small>revision \(number)</small></h1>
            \(Markup.banner(Table.Tone(revision.outcome), revision.outcome.label, lines: [origin]))\(actions.section(restoring: number))
            \(Markup.section("Delivery", Self.describe(revision.delivery)))\(content(of: revision))\(revisions)
            """)
    }

    private static func origin(created: Int64, restores: Int?, _ revision: RolloutHistory.Revision?) -> String
    {
        var text = "Created \(Markup.time(created))"
        if let author = revision?.author { text += " by \(author)" }
        if let restores { text += " with the content of revision \(restores)" }
        if let promoter = revision?.promotedBy { text += ", promoted by \(promoter)" }
        return Markup.escaped(text + ".")
    }

    private static func describe(_ delivery: Rollout.Delivery) -> String {
        func list(_ selectors: [SiteSelector]) -> String {
            selectors.isEmpty ? "none" : selectors.map(\.rawValue).joined(separator: " or ")
        }
        let rows: [(String, String)] = [
            ("Targets", list(delivery.targets)), ("Canaries", list(delivery.canaries)),
            ("Window", delivery.window.map { "\($0), site time" } ?? "any time"),
            ("Replicas", delivery.replicas.map { "\($0) per zone" } ?? "all nodes"),
        ]
        return "<dl>\(rows.map { "<dt>\($0.0)</dt><dd>\(Markup.escaped($0.1))</dd>" }.joined())</dl>"
    }

    // MARK: revisions

    private func html(_ table: Table) -> String { table.html(order, pageSize: Self.namesPerPage) }

    private func content(of revision: RolloutHistory.Revision) -> String {
        let images = Table(
            revision.images, id: "images", in: .page,
            [
                .plain("image") { image in image.repository + (image.tag.map { ":\($0)" } ?? "") },
                .plain("digest") { $0.digest },
            ])
        let modules = html(Table(revision.modules, id: "modules", in: .page, [.plain("module") { $0 }]))
        let folded =
            "<details\(order.page.hasPrefix("modules.") ? " open" : "")><summary>\(pluralize(revision.modules.count, "module"))</summary>\(modules)</details>"
        return [
            changes(of: revision), Markup.section("Images", html(images)),
            Markup.section("Modules", revision.modules.count > 10 ? folded : modules),
            Markup.section("Settings", revision.settings.map(Markup.code) ?? ""),
        ].joined()
    }

    private func changes(of revision: RolloutHistory.Revision) -> String {
        guard let diff = history?.diff(of: revision), let base = diff.base else { return "" }
        let table = Table.changes(diff, in: .page)
        return Markup.section(
            "Changes since revision \(base)", diff.changes.isEmpty ? "<p>None.</p>" : html(table))
    }

    private var revisions: String {
        guard let history else { return "" }
        let table = Table.history(history, of: rollout, in: .page)
        return Markup.section("History", table.html(order))
    }

    // MARK: sites

    private func siteList(problems: [ProblemGroup]) -> String {
        guard !sites.isEmpty else { return "<p>No site matches the targets.</p>" }
        let pageSize = self.filter == nil ? Self.fewSites : Table.pageSize
        let filter = self.filter ?? SiteFilter()
        let shown = filter.select(from: sites, problems: problems) { rollout.progress(at: $0).state.rawValue }
        let states = RolloutProgress.State.allCases.filter { $0 != .untargeted }.map(\.rawValue)
        let form = filter.form(
            page: ("rollout", rollout.name), states: states, sites: sites, problems: problems,
            matching: shown.count)
        return form + table(of: shown, id: "sites").html(order, pageSize: pageSize)
    }

    private func table(of sites: [FleetStatus.Site], id: String) -> Table {
        Table.targets(rollout.mostUrgentFirst(sites), of: rollout, id: id, in: .page)
    }
}
