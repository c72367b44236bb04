import ClientConfig
import FleetHeadOffice
import FleetModel
import FleetPages
import FleetSite
import HTTPFront
import HeadOfficeSetup
import NodeRuntime
import NodeTrust
import OperatorAPI
import SiteClients

extension FleetPart {
    func addRoutes(to routes: inout NodeRoutes, for serving: ServingComponents) {
        let joining = joining
        routes.operatorCalls += operatorCalls(joining)
        routes.others += siteRoutes(serving, joining)
        routes.publicPaths.formUnion([
            JoinRequest.path, SiteProfile.path, PollRequest.path, NodeAdmission.path,
        ])
        routes.memberRoutes += memberRoutes
        routes.adminCalls.append(
            AdminProtocol.runner.handler { [runners = service.site.runners] request, _ in
                try await runners.handle(request)
            })
        routes.wrapContent = { [service] in NewMachineGate.guarding($0, service.site) }
        routes.wrapAll = { [service] routes in
            let observed = RefusalObserver.observing(routes, service)
            // The relay applies the gates itself: to the request that it opens, or to the caller whose request it
            // passes on.
            return observed + [RelayResponder.route(service, among: observed)]
        }
        routes.wrapForClients = { [clients = parts.clients] in
            PullObserver.observing($0, for: clients, ignoring: BuiltInImage.repository)
        }
        routes.wrapForMember = { [service] peer, responder in
            service.responder(for: peer, over: joining.nodeTokens.responder(for: peer, over: responder))
        }
        routes.clientNodes = { [table = service.site.clientNodes.table] in
            table.value.rows.map { ClientProfile.Member(key: "\($0.key)", name: $0.value.report.name) }
        }
        routes.setupObserver = parts.clients
        routes.removalObserver = parts.removals
        routes.fallbackObserver = PullObserver.observingFallbacks(
            for: parts.clients, ignoring: BuiltInImage.repository)
        routes.pageSources.additions = statusAdditions
    }

    private var statusAdditions: FleetAdditions {
        var additions = FleetAdditions()
        additions.fleet = { [service] in service.status }
        additions.rolloutHistory = { [service] in service.history(of: $0) }
        additions.machines = { [service] in service.machines(ofSite: $0) }
        additions.clientNodes = { [service] in
            await service.clientNodesOfCluster(includesOtherZones: false)
        }
        return additions
    }

    private func operatorCalls(_ joining: JoinServices) -> [OperatorHandler] {
        let service = service
        let groups = [
            FleetRoutes.handlers(service),
            RecoveryRoutes.handlers(service),
            RolloutRoutes.handlers(service),
            SiteRoutes.handlers(
                joining.enrollment, nodeTokens: joining.nodeTokens, candidates: service.candidates(ofSite:),
                reports: service.reports(ofSites:),
                clientNodes: { site in
                    service.clientNodes(ofSite: site).map {
                        KnownClientNode(key: "\($0.state.key)", name: $0.state.name)
                    }
                }, tagConflicts: service.tagConflictNotes(at:)),
            SettingsRoutes.handlers(joining.enrollment, reports: service.reports(ofSites:)),
            DiagnosticRoutes.handlers(service),
        ]
        return Array(groups.joined())
    }

    /// The routes for sites, their machines, and further head office nodes.
    private func siteRoutes(_ serving: ServingComponents, _ joining: JoinServices) -> [Router.Route] {
        let persistent = parts.persistent
        let sites = SitesResponder(
            joining.enrollment, access: serving.clients.accessControls.access, audit: persistent.audit,
            reports: service.reports(ofSites:))
        let others = [
            readinessRoute(isForMembers: false),
            DiagnosticAnswerResponder.route(service),
            NodeAdmissionResponder.route(
                serving.configuration, key: persistent.nodeKey, audit: persistent.audit,
                logger: persistent.output.logger("fleet")),
            Router.Route(
                .exact(PackResponder.path), about: "what a site lacks of a revision",
                PackResponder(service, content: Router(serving.contentRoutes))),
        ]
        return sites.routes + others + service.reportRoutes
    }

    private var memberRoutes: [Router.Route] {
        [
            Router.Route(
                .exact(SyncResponder.path), about: "reports of sites",
                SyncResponder(service, isForMembers: true)),
            Router.Route(
                .exact(ClaimResponder.path), about: "which node of a site fetches a revision",
                service.site.claimResponder),
            Router.Route(
                .exact(PlatformResponder.path), about: "the platforms of a node's clients",
                PlatformResponder(parts.clients)),
            Router.Route(
                .exact(NeighborResponder.path), about: "the rollouts of a site's other nodes",
                service.site.neighborResponder),
            readinessRoute(isForMembers: true),
        ] + DiagnosticPeerResponder.memberRoutes(service)
    }

    private func readinessRoute(isForMembers: Bool) -> Router.Route {
        Router.Route(
            .exact(ReadinessQuery.path), about: "whether a revision is complete at this site",
            service.site.readinessResponder(isForMembers: isForMembers))
    }
}
