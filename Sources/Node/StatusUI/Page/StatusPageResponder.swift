import Access
import Glibc
import HTTPFront
import StatusReport

/// Serves the status page at `/`, and the pages of `StatusAdditions`. `?find=` searches cached content by name, and
/// `?image=` shows a repository. `?login` makes a browser ask for credentials.
struct StatusPageResponder: Responder {
    /// The number of rows in each content table of the status page.
    private static let few = 8

    let source: any StatusSource
    let metrics: Metrics
    let access: AccessRules
    let history: TrafficHistory?
    let cached: ContentOverviewCache?
    let sources: PageSources

    func respond(to request: Request) -> Answer {
        StatusResponders.answer(request, access) { viewer async throws(AccessDenial) in
            let fields = QueryFields(request.query, isForm: true)
            if !fields.values("login").isEmpty { try viewer.admission.demand(.viewer, "to log in", request) }
            do throws(PageNotFound) {
                return try await page(request, fields, for: viewer).response(for: viewer)
            } catch { return .text(.notFound, error.message) }
        }
    }

    private func page(_ request: Request, _ fields: QueryFields, for viewer: StatusViewer)
        async throws(PageNotFound) -> Page
    {
        let now = Int64(time(nil))
        if let page = try await sources.additions?.page(fields, for: viewer) { return page }
        if let cached, let name = fields.values("image").last {
            let items = await cached.images(of: name, limit: ContentsPage.limit, for: viewer)
            guard !items.isEmpty else {
                throw PageNotFound(message: "No such image is cached, or you must log in to see it.")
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
        let order = Table.Order(fields)
        let extras = StatusPage.Extras(
            history: history, cached: await cached?.overview(of: "", limit: Self.few, for: viewer),
            now: now, address: request.ownAddress, keyPin: isDirect ? await sources.keyPin() : nil,
            added: await sources.additions?.sections(of: report.node, order, for: viewer) ?? AddedSections(),
            order: order,
            cluster: sources.zone.flatMap {
                ClusterMap(report, zone: $0, showsZone: viewer.isLoggedIn, responseTime: sources.responseTime)
            }, atRisk: await atRisk(for: viewer))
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
}
