import FleetModel
import Support

/// The page of one rollout: the progress of its newest revision, the content of any revision, and its history.
struct RolloutPage {
    private static let (fewSites, nameLimit) = (20, 1000)

    let rollout: FleetStatus.Summary
    /// The targeted sites.
    let sites: [FleetStatus.Site]
    /// Nil if the viewer may not read it.
    let history: RolloutHistory?
    /// Nil unless the viewer has asked for the list of sites.
    let filter: SiteFilter?
    let order: Table.Order

    private var link: String { Table.link("rollout", rollout.name) }

    var page: Page {
        let released = history?.revisions.last { $0.outcome == .released }
        let state =
            rollout.promoted
            ? "is released"
            : "is on trial at the canary sites"
                + (released.map { "; the others get revision \($0.revision)" } ?? "")
        let newest = history?.revisions.last { $0.revision == rollout.revision }
        let hidden =
            "<p>To see the content and the history, \(Markup.link("/?login", "log in")) as a user who may pull all content.</p>"
        let content =
            newest.map(content(of:))
            ?? Markup.section(
                "Content", rollout.images.map { Markup.table(["image"], $0.map { [$0] }) } ?? hidden)
        let canaries = table(of: sites.filter(isCanary), id: "canaries")
        let details =
            Markup.section(
                "Canaries",
                canaries.html(order, limit: Self.fewSites) + Self.rest(of: canaries, after: Self.fewSites))
            + content + revisions
        let failed = rollout.states[RolloutProgress.State.failed.rawValue] ?? 0
        let failures =
            failed == 0
            ? "" : " It failed at \(Markup.link(link + "&state=failed", pluralize(failed, "site")))."
        let tone: Table.Tone =
            failed > 0
            ? .bad : rollout.sites > 0 && rollout.complete == rollout.sites ? .good : .busy
        return Page(
            title: rollout.name, refresh: true,
            """
            <h1>\(Markup.escaped(rollout.name)) <small>rollout</small></h1>
            <div class="banner \(tone.rawValue)"><p class="state">Revision \(rollout.revision) \(state).\(failures)</p>\
            \(Self.origin(created: rollout.created, restores: rollout.restores, newest))</div>
            <div class="cards">\(FleetCards.progress(of: rollout, title: "Sites"))\(FleetCards.transfer(of: rollout, sites.map(progress)))\
            <article><h2>Delivery</h2>\(Self.describe(rollout.delivery))</article></div>
            \(filter == nil ? details : "")\(Markup.section("Sites", siteList))
            """)
    }

    /// Returns nil if the history does not have the revision.
    func page(ofRevision number: Int) -> Page? {
        guard let revision = history?.revisions.last(where: { $0.revision == number }) else { return nil }
        return Page(
            title: "\(rollout.name), revision \(number)", refresh: false,
            """
            <h1>\(Markup.link(link, rollout.name)) <small>revision \(number)</small></h1>
            <div class="banner \(Table.Tone(revision.outcome).rawValue)"><p class="state">\(revision.outcome.label)</p>\
            \(Self.origin(created: revision.created, restores: revision.restores, revision))</div>
            \(Markup.section("Delivery", Self.describe(revision.delivery)))\(content(of: revision))\(revisions)
            """)
    }

    private static func origin(created: Int64, restores: Int?, _ revision: RolloutHistory.Revision?) -> String
    {
        var text = "Created \(Markup.time(created))"
        if let author = revision?.author { text += " by \(author)" }
        if let restores { text += " with the content of revision \(restores)" }
        if let promoter = revision?.promotedBy { text += ", promoted by \(promoter)" }
        return "<p>\(Markup.escaped(text)).</p>"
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

    private static func rest(of table: Table, after limit: Int) -> String {
        table.rows.count > limit ? "<p class=\"soft\">and \(table.rows.count - limit) more</p>" : ""
    }

    // MARK: revisions

    private func html(_ table: Table) -> String {
        table.html(order, limit: Self.nameLimit) + Self.rest(of: table, after: Self.nameLimit)
    }

    private func content(of revision: RolloutHistory.Revision) -> String {
        let images = Table(
            id: "images", heads: ["image", "digest"],
            rows: revision.images.map { image in
                [
                    Table.Cell(image.repository + (image.tag.map { ":\($0)" } ?? "")),
                    Table.Cell(image.digest),
                ]
            })
        let modules = html(
            Table(id: "modules", heads: ["module"], rows: revision.modules.map { [Table.Cell($0)] }))
        let folded =
            "<details><summary>\(pluralize(revision.modules.count, "module"))</summary>\(modules)</details>"
        return [
            changes(of: revision), Markup.section("Images", html(images)),
            Markup.section("Modules", revision.modules.count > 10 ? folded : modules),
            Markup.section("Settings", revision.settings.map { "<code>\(Markup.escaped($0))</code>" } ?? ""),
        ].joined()
    }

    private func changes(of revision: RolloutHistory.Revision) -> String {
        guard let diff = history?.diff(of: revision), let base = diff.base else { return "" }
        let table = Table(
            id: "changes", heads: ["name", "change", "before", "after"],
            rows: diff.changes.map { change in
                let tone: Table.Tone =
                    change.action == .added ? .good : change.action == .dropped ? .bad : .busy
                let values = [change.old ?? "", change.new ?? ""].map { value in
                    // Twelve digits of each digest, as docker shows them.
                    change.kind == .image
                        ? value.split(separator: " ").map { $0.prefix(19) }.joined(separator: " ") : value
                }
                return [Table.Cell(change.name), Table.Cell(change.action.rawValue, tone: tone)]
                    + values.map { Table.Cell($0) }
            })
        return Markup.section(
            "Changes since revision \(base)", diff.changes.isEmpty ? "<p>None.</p>" : html(table))
    }

    private var revisions: String {
        guard let history else { return "" }
        let table = Table(
            id: "history", heads: ["revision", "outcome", "created", "by", "rollback", "changes"],
            rows: history.revisions.reversed().map { revision in
                let number = revision.revision
                let changes = history.diff(of: revision)?.summary ?? "unknown"
                return [
                    Table.Cell(
                        "revision \(number)", link: "\(link)&revision=\(number)", number: Int64(number)),
                    Table.Cell(revision.outcome.label, tone: Table.Tone(revision.outcome)),
                    Table.Cell(Markup.time(revision.created)), Table.Cell(revision.author ?? "unknown"),
                    Table.Cell(history.restorable.contains(number) ? "possible" : ""),
                    Table.Cell(changes + (revision.restores.map { "; restores revision \($0)" } ?? "")),
                ]
            })
        return Markup.section("History", table.html(order))
    }

    // MARK: sites

    private func progress(at site: FleetStatus.Site) -> RolloutProgress {
        site.rollouts[rollout.name] ?? RolloutProgress(.pending)
    }

    private func isCanary(_ site: FleetStatus.Site) -> Bool {
        rollout.delivery.canaries.contains { $0.matches(SiteIdentity(name: site.name, labels: site.labels)) }
    }

    private var siteList: String {
        guard !sites.isEmpty else { return "<p>No site matches the targets.</p>" }
        let (limit, filter) = (self.filter == nil ? Self.fewSites : .max, self.filter ?? SiteFilter())
        let shown = sites.filter { filter.matches($0, in: progress(at: $0).state.rawValue) }
        let states = RolloutProgress.State.allCases.filter { $0 != .untargeted }.map(\.rawValue)
        let more =
            shown.count > limit ? "<p>\(Markup.link(link + "&state=", "All \(shown.count) sites"))</p>" : ""
        return filter.form(
            page: ("rollout", rollout.name), states: states, sites: sites, matching: shown.count)
            + table(of: shown, id: "sites").html(order, limit: limit) + more
    }

    private func table(of sites: [FleetStatus.Site], id: String) -> Table {
        Table(
            id: id, heads: ["site", "progress", "state", "active revision", "sent", "plain pull", "details"],
            rows: sites.map { site in
                let progress = progress(at: site)
                return [
                    Table.Cell(site: site), Table.Cell(progress: progress), Table.Cell(state: site.state),
                    Table.Cell(revisionOf: progress), Table.Cell(bytes: progress.wanBytes),
                    Table.Cell(bytes: progress.plainBytes), Table.Cell(detailOf: progress),
                ]
            }
        ).sorted(by: 1)
    }
}
