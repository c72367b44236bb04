import ClientAdmission
import ClientConfig
import ContentAdmin
import HTTPFront
import Identity
import OperatorAPI
import Prefetch
import ProxyFront
import StatusUI
import Vulnerabilities

extension ServingComponents {
    /// Returns the routes that every HTTP server serves.
    package func routes(_ status: NodeStatusSource, adding added: NodeRoutes) -> [Router.Route] {
        let access = clients.accessControls.access
        let fetch = Router.Route(
            .prefix(FetchRoute.path), about: "fetch content without receiving it",
            FetchResponder(content, content: Router(contentRoutes)))
        let scanner = ModuleScanner(persistent.store, mirror: persistent.contentPolicy.mirror)
        let scan = ScanResponder(access: access, scan: scanner.report)
        var pages = statusRoutes(status, added).filter {
            configuration.metrics.enabled || $0.path != "/metrics"
        }
        pages += added.pages
        pages.append(
            Router.Route(.exact(ScanResponder.pagePath), about: "vulnerable and outdated modules", scan))
        pages += OperatorDispatcher.routes(
            AlarmRoutes.handlers(status), access: access, audit: persistent.audit)
        var others = OperatorDispatcher.routes(
            added.operatorCalls + operatorHandlers + [scan.reportHandler], access: access,
            audit: persistent.audit)
        others += added.others
        others += ClientAdmissionResponder(persistent.clientAuthority, audit: persistent.audit).routes
        if let identity { others += identity.loginRoutes + identity.nodeRoutes }
        var offer = clientOffer
        offer.removals = added.removalObserver
        others += ClientConfigResponder.routes(offer, access: access, observer: added.setupObserver)
        others.append(fetch)
        others += added.wrapContent(BypassObserver.observing(contentRoutes, for: upstreams.bypasses))
        var routes = persistent.pullCheck.adding(to: pages + others)
        if configuration.access.settings.anonymousNetworks != nil {
            routes = PublicRoutes.closingOthers(routes, except: added.publicPaths, access: access)
        }
        routes = added.wrapAll(routes)
        guard configuration.access.identity.providers.contains(where: { $0.clientID != nil }) else {
            return routes
        }
        // A browser's cookie becomes its login before the gate looks for one.
        for index in pages.indices where !["/healthz", "/readyz"].contains(pages[index].path) {
            routes[index] = routes[index].wrapped { CookieResponder($0) }
        }
        return routes
    }

    /// Returns the routes for peers, with those for content if this node is their parent.
    package func memberRoutes(_ status: NodeStatusSource, adding added: NodeRoutes) -> [Router.Route] {
        var common = added.memberRoutes + (identity?.nodeRoutes ?? [])
        common.append(
            Router.Route(
                .exact(PeerClientQuery.path), about: "a member's client listener and client nodes",
                PeerClientQueryResponder(persistent.clientAuthority, reported: added.clientNodes)))
        guard configuration.cluster.isParent else { return common }
        return common + statusRoutes(status, added).filter { $0.path == "/healthz" } + contentRoutes
    }

    private var operatorHandlers: [OperatorHandler] {
        let access = clients.accessControls.access
        let contents = StoreContents(
            persistent.store, host: persistent.host, pins: persistent.pins, names: parser,
            audit: persistent.audit,
            knowledge: diagnostics)
        let source =
            persistent.survey.map(SiteContents.Source.survey) ?? .siteNode(SiteNodeContents(transport))
        let site = SiteContents(source, coordinator: persistent.coordinator, names: parser)
        return ContentRoutes.handlers(contents, site: site, access: access)
            + PinRoutes.handlers(administration, peers: peersReport, access: access)
    }

    private var identity: IdentityResponder? {
        clients.accessControls.identity.map {
            IdentityResponder($0, access: clients.accessControls.access, audit: persistent.audit)
        }
    }

    private func statusRoutes(_ status: NodeStatusSource, _ added: NodeRoutes) -> [Router.Route] {
        StatusResponders.routes(
            source: status, metrics: persistent.metrics, access: clients.accessControls.access,
            history: persistent.history, cached: persistent.cached, node: persistent.shortKey,
            pages: added.pageSources)
    }
}
