import Access
import FleetModel
import Glibc
import HTTPFront
import StatusReport

/// Serves the status page at `/`. `?find=` searches cached content by name, `?image=` shows a repository, `?fleet` all
/// sites, `?site=` one of them and `?rollout=` a rollout. `?login` makes a browser ask for credentials.
struct StatusPageResponder: Responder {
    /// The number of rows in each content table of the status page.
    private static let few = 8

    let source: any StatusSource
    let metrics: Metrics
    let access: AccessRules
    let history: TrafficHistory?
    let cached: ContentOverviewCache?
    let fleet: @Sendable () -> FleetStatus
    let sources: PageSources

    func respond(to request: Request) -> Answer {
        StatusResponders.answer(request, access) { viewer async throws(AccessDenial) in
            let fields = QueryFields(request.query, isForm: true)
            if !fields.values("login").isEmpty { try viewer.admission.demand(.viewer, "to log in", request) }
            do throws(NotFound) {
                return try await page(request, fields, for: viewer).response(for: viewer)
            } catch { return .text(.notFound, error.message) }
        }
    }

    private struct NotFound: Error {
        let message: String
    }

    private func page(_ request: Request, _ fields: QueryFields, for viewer: StatusViewer)
        async throws(NotFound) -> Page
    {
        let now = Int64(time(nil))
        if let name = fields.values("rollout").last {
            return try await page(ofRollout: name, fields, for: viewer)
        }
        if let name = fields.values("site").last {
            let view = viewer.view(of: fleet())
            guard let site = view.sites.first(where: { $0.name == name }) else {
                throw NotFound(message: "This node knows no such site.")
            }
            return SitePage(
                site: site, rollouts: view.rollouts,
                order: Table.Order(fields, query: Table.query("site", name)),
                machines: viewer.view(of: sources.machines(name) ?? MachineList())
            ).page
        }
        if !fields.values("fleet").isEmpty {
            let filter = SiteFilter(fields)
            return FleetPage(
                fleet: viewer.view(of: fleet()), order: Table.Order(fields, query: "fleet" + filter.query),
                filter: filter
            ).page
        }
        if let cached, let name = fields.values("image").last {
            let items = await cached.images(of: name, limit: ContentsPage.limit, for: viewer)
            guard !items.isEmpty else {
                throw NotFound(message: "No such image is cached, or you must log in to see it.")
            }
            return ImagePage(
                repository: name, items: items,
                address: request.ownAddress?.split(separator: "/").last.map(String.init), sources: sources,
                order: Table.Order(fields, query: Table.query("image", name))
            ).page
        }
        if let cached, let words = fields.values("find").last {
            let found = await cached.overview(of: words, limit: ContentsPage.limit, for: viewer)
            return ContentsPage(
                words: words, cached: found, now: now,
                order: Table.Order(fields, query: Table.query("find", words))
            ).page
        }
        let report = await StatusResponders.report(of: source, metrics, for: viewer)
        // Update the history so that the page includes the most recent traffic.
        if report.node.notReadyBecause == nil {
            history?.note(TrafficSample(report.node.store, metrics), now: now)
        }
        // A reverse proxy presents its own key.
        let isDirect = request.isSecure && request.headers["X-Forwarded-Proto"] == nil
        let extras = StatusPage.Extras(
            history: history, cached: await cached?.overview(of: "", limit: Self.few, for: viewer),
            now: now, address: request.ownAddress, keyPin: isDirect ? await sources.keyPin() : nil,
            fleet: viewer.view(of: fleet()), order: Table.Order(fields),
            cluster: sources.zone.flatMap {
                ClusterMap(report, zone: $0, showsZone: viewer.isLoggedIn, responseTime: sources.responseTime)
            }, clientNodes: viewer.view(of: await sources.clientNodes()), atRisk: await atRisk(for: viewer))
        return StatusPage(report, extras).page
    }

    /// Returns the first content in use that cannot be pulled offline, and then content that depends on one node.
    private func atRisk(for viewer: StatusViewer) async -> [OfflineItem] {
        let items = sources.siteContents().filter { $0.isInUse && $0.state != .safe }
        var shown: [OfflineItem] = []
        for item in items.filter({ !$0.state.isPullable }) + items.filter(\.state.isPullable)
        where shown.count < Self.few {
            if await viewer.sees(item) { shown.append(item) }
        }
        return shown
    }

    private func page(ofRollout name: String, _ fields: QueryFields, for viewer: StatusViewer)
        async throws(NotFound) -> Page
    {
        let fleet = viewer.view(of: self.fleet())
        guard let rollout = fleet.rollouts.first(where: { $0.name == name }) else {
            throw NotFound(message: "This node has no such rollout.")
        }
        let (filter, revision) = (SiteFilter(fields), fields.values("revision").last)
        let listsSites = !filter.query.isEmpty || !fields.values("state").isEmpty
        var query =
            Table.query("rollout", name) + (listsSites && filter.query.isEmpty ? "&state=" : filter.query)
        if let revision { query += "&" + Table.query("revision", revision) }
        // The history names content, like the summary's images.
        let page = RolloutPage(
            rollout: rollout, sites: fleet.sites.filter { $0.rollouts[name] != nil },
            history: rollout.images == nil ? nil : await sources.rolloutHistory(name),
            filter: listsSites ? filter : nil, order: Table.Order(fields, query: query)
        )
        guard let revision else { return page.page }
        guard let found = Int(revision).flatMap(page.page(ofRevision:)) else {
            throw NotFound(message: "The history has no such revision, or you must log in to see it.")
        }
        return found
    }
}
