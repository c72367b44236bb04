import FleetModel
import HTTPFront
import StatusReport
import StatusUI
import Support

/// The fleet's share of the status routes. `?fleet` shows all sites, `?site=` one of them and `?rollout=` a rollout.
package struct FleetAdditions: StatusAdditions {
    package var fleet: @Sendable () -> FleetStatus = { FleetStatus() }
    package var rolloutHistory: @Sendable (_ name: String) async -> RolloutHistory? = { _ in nil }
    package var machines: @Sendable (_ site: String) -> MachineList? = { _ in nil }
    /// The client nodes of the members in this node's zone.
    package var clientNodes: @Sendable () async -> MachineList = { MachineList() }

    package init() {}

    package var metrics: [any Metric] { [FleetMetrics(fleet: fleet())] }

    package func sections(of node: NodeStatus, _ order: Table.Order, for viewer: StatusViewer) async
        -> AddedSections
    {
        let page = FleetPage(
            fleet: viewer.view(of: fleet()), order: order, sentToPeers: node.bytesSentToPeers)
        let site = node.siteProgress
        let rollouts = Table.rollouts(atSite: site?.rollouts ?? [:], summaries: [], in: .page)
        var sections = AddedSections()
        sections.banner = page.banner
        sections.overview = page.section
        sections.activity =
            Markup.section("Rollouts", rollouts.html(order)) + SitePage.failedPulls(site?.failedPulls ?? [])
        sections.clientNodes = Self.html(of: viewer.view(of: await clientNodes()), order)
        sections.showsSavings = page.showsSavings
        return sections
    }

    private static func html(of list: MachineList, _ order: Table.Order) -> String {
        guard !list.machines.isEmpty else { return "" }
        let notes = list.problemLines + [list.incompleteNotice].compactMap(\.self)
        return Table.machines(list, in: .page).html(order)
            + notes.map { "<p>\(Markup.escaped($0))</p>" }.joined()
    }

    package func page(_ fields: QueryFields, for viewer: StatusViewer) async throws(PageNotFound) -> Page? {
        if let name = fields.values("rollout").last {
            return try await page(ofRollout: name, fields, for: viewer)
        }
        if let name = fields.values("site").last {
            let view = viewer.view(of: fleet())
            guard let site = view.sites.first(where: { $0.name == name }) else {
                throw PageNotFound(message: "This node knows no such site.")
            }
            return SitePage(
                site: site, rollouts: view.rollouts,
                order: Table.Order(fields, query: Table.query("site", name)),
                machines: viewer.view(of: machines(name) ?? MachineList())
            ).page
        }
        guard !fields.values("fleet").isEmpty else { return nil }
        let filter = SiteFilter(fields)
        return FleetPage(
            fleet: viewer.view(of: fleet()), order: Table.Order(fields, query: "fleet" + filter.query),
            filter: filter
        ).page
    }

    private func page(ofRollout name: String, _ fields: QueryFields, for viewer: StatusViewer)
        async throws(PageNotFound) -> Page
    {
        let fleet = viewer.view(of: self.fleet())
        guard let rollout = fleet.rollouts.first(where: { $0.name == name }) else {
            throw PageNotFound(message: "This node has no such rollout.")
        }
        let (filter, revision) = (SiteFilter(fields), fields.values("revision").last)
        let listsSites = !filter.query.isEmpty || !fields.values("state").isEmpty
        var query =
            Table.query("rollout", name) + (listsSites && filter.query.isEmpty ? "&state=" : filter.query)
        if let revision { query += "&" + Table.query("revision", revision) }
        // The history names content, like the summary's images.
        let page = RolloutPage(
            rollout: rollout, sites: fleet.sites.filter { $0.rollouts[name] != nil },
            history: rollout.images == nil ? nil : await rolloutHistory(name),
            filter: listsSites ? filter : nil, order: Table.Order(fields, query: query)
        )
        guard let revision else { return page.page }
        guard let found = Int(revision).flatMap(page.page(ofRevision:)) else {
            throw PageNotFound(message: "The history has no such revision, or you must log in to see it.")
        }
        return found
    }
}
