import Access
import Bandwidth
import BucketStore
import ChunkStore
import ClientAdmission
import ClientConfig
import ContentAdmin
import ContentPolicy
import DeltaTransfer
import FleetHeadOffice
import FleetPack
import FleetPlan
import FleetSite
import FleetSiteJoin
import GoGit
import GoProxyCore
import Gossip
import HTTPFront
import HeadOfficeSetup
import Hosting
import Identity
import Logging
import NIOPosix
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeLogging
import OperatorAPI
import Prefetch
import ProxyFront
import PullThrough
import Routing
import Selectors
import StatusReport
import StatusUI
import Support
import Upstream
import Vulnerabilities
import Webhooks
import ZoneCopies

/// The components that last for the node's whole run, across configuration reloads.
struct PersistentComponents: Sendable {
    let coordinator: FetchCoordinator
    let metrics: Metrics
    let audit: any AuditLog
    let cluster: ClusterRuntime?
    let bandwidth: BandwidthLimiter
    let nodeKey: NodeKey
    /// The secret with which the node's own commands authenticate.
    let commandSecret: String
    let logins: SessionTokenIssuer
    let output: LogOutput
    /// Recent failures to serve clients.
    let failures = ServingFailures()
    let containerdLogins = ContainerdLogins()
    let linkChannel = LinkChannel()
    let releasedTags = TagAuthoritySlot()
    let removals = RemovalWatcher()
    let preloads = PreloadRegistry()
    let pullCheck = PullCheck()
    let diagnostics = NodeDiagnostics()
    let hosting: HostingService
    let deltas: DeltaService
    let history: TrafficHistory
    let cached: ContentOverviewCache
    let names: NameLearner
    let webhooks: WebhookService
    let contentPolicy: ContentPolicy
    let bucket: BucketConnection?
    let bucketCache: BucketCache?
    let sites: InventoryStore
    let settings: SettingsStore
    /// Nil unless this is a client node.
    let siteNodes: SiteNodes?
    let clientAuthority: ClientNodeAuthority
    let completer: ImageCompleter
    /// Nil on a client node, whose store is no part of its site.
    let survey: SiteSurvey?

    var store: ChunkStore { coordinator.store }
    /// The prefix of the node's key, by which other nodes identify it.
    var shortKey: String { nodeKey.id.short }
}

/// The components of one configuration that own connections and threads. They must be closed when no longer
/// in use.
struct ServingClients: Sendable {
    let client: HTTPUpstreamClient
    private let http: any UpstreamTransport
    let git: GitModules?
    let accessControls: AccessControls

    /// The transport for upstream requests.
    var transport: any UpstreamTransport { git ?? http }

    /// - Parameter verifiedCredentials: client credentials that have already been verified.
    /// - Throws: `CommandFailure` with the remedy. Nothing is left open.
    init(
        _ configuration: NodeConfiguration, secrets: NodeSecrets, commandSecret: String,
        logins: SessionTokenIssuer,
        output: LogOutput, link: LinkBytes,
        verifiedCredentials: VerifiedCredentialCache? = nil
    ) async throws {
        accessControls = try AccessControls(
            configuration, secrets: secrets, commandSecret: commandSecret, logins: logins,
            verifiedCredentials: verifiedCredentials,
            output: output)
        let logger = output.logger("upstream")
        var settings = configuration.upstreamConfiguration(secrets, version: Version.text)
        settings.link = link
        settings.parents = Set(configuration.parents.map(\.base.origin))
        settings.rereadCredentials = { await NodeSecrets.credentialsAgain(configuration, logger: logger) }
        settings.rereadProxies = {
            await NodeSecrets.proxiesAgain(configuration.upstream.forOwnSources, logger: logger)
        }
        var opened: HTTPUpstreamClient?
        do {
            let client = try HTTPUpstreamClient(
                settings, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
            opened = client
            http = try HeadOfficeRoute.transport(
                around: client, settings, configuration, secrets, logger: logger)
            self.client = client
        } catch {
            try? await opened?.shutdown()
            await accessControls.close()
            throw CommandFailure(.configuration, "upstream.ca_files: \(error)")
        }
        git = configuration.gitModules(DataDirectory(configuration.node.dataDirectory)).map { [http] in
            var settings = $0
            settings.connection = GitConnection(
                caFiles: configuration.upstream.forOwnSources.caFiles, proxies: secrets.proxies)
            return GitModules(settings, http: http, logger: output.logger("git"))
        }
    }

    func close() async {
        await git?.close()
        try? await client.shutdown()
        await accessControls.close()
    }
}

/// The components that serve clients under one version of the configuration and its files. A reload replaces
/// them with a new set over the same store; in-flight responses finish on the old set.
struct ServingComponents: Sendable {
    let configuration: NodeConfiguration
    let secrets: NodeSecrets
    let clients: ServingClients
    /// The transport to upstreams and parents.
    let transport: TunnelTransport
    let modules: GoModuleResponder
    let upstreams: ActiveUpstreams
    let parser: PinPattern
    let enrollment: EnrollmentService
    let nodeTokens: NodeTokenService
    let registry: RegistryComponents
    private let sums: SumDBs
    private let clientOffer: ClientSetupProvider
    private let diagnostics: NodeContentDiagnostics
    private let persistent: PersistentComponents
    private let names: NamesResponder

    init(
        _ configuration: NodeConfiguration, secrets: NodeSecrets, clients: ServingClients,
        over persistent: PersistentComponents
    ) async throws {
        let (accessControls, output, audit) = (clients.accessControls, persistent.output, persistent.audit)
        accessControls.access.connect(sites: persistent.sites)
        accessControls.access.connect(clientNodes: persistent.clientAuthority)
        enrollment = EnrollmentService(configuration, over: persistent)
        nodeTokens = NodeTokenService(configuration, cluster: persistent.cluster)
        await nodeTokens.hashStoredSecrets(logger: output.logger("fleet"))
        let siteTransport = persistent.siteNodes.map { SiteNodeTransport(clients.transport, nodes: $0) }
        transport = TunnelTransport(
            siteTransport ?? clients.transport, network: persistent.cluster?.network,
            timeout: configuration.upstream.firstByteTimeout, bandwidth: persistent.bandwidth
        ) { [parents = configuration.parents, link = persistent.linkChannel] origin in
            if parents.contains(where: { $0.base.origin == origin }) { link.send(.verificationFailed) }
        }
        accessControls.identity?.connect(
            IdentityService.Links(
                key: persistent.nodeKey, transport: transport, parents: configuration.parents,
                network: persistent.cluster?.network))
        let pool = UpstreamPool(
            transport: transport, localHop: persistent.names.localHop,
            metrics: persistent.metrics.upstreams, bandwidth: persistent.bandwidth,
            logger: output.logger("upstream"))
        persistent.preloads.connect(pool)
        let databases = try configuration.sumDatabases(secrets.credentials)
        let sums = try await SumDBs(
            databases, coordinator: persistent.coordinator, pool: pool, missFor: configuration.go.missFor,
            audit: audit,
            logger: output.logger("sumdb"))
        var checks: [Int: any ContentCheck] = [:]
        for case (let position, let requirements?) in configuration.policy.map(\.requirements)
            .enumerated()
        {
            checks[position] = await persistent.contentPolicy.check(
                requirements, signers: secrets.signers[position])
        }
        accessControls.policy.install(checks, generation: persistent.contentPolicy)
        if configuration.vulndb.enabled { await persistent.contentPolicy.mirror.load() }
        let failures = persistent.failures
        modules = GoModuleResponder(
            configuration.goModuleConfiguration(secrets.credentials), coordinator: persistent.coordinator,
            pool: pool,
            sumAuthority: sums, sumDatabases: sums, access: accessControls.access,
            policy: accessControls.policy, audit: audit,
            failures: failures, hosting: persistent.hosting, logger: output.logger("go"))
        await modules.prepare()
        registry = try RegistryComponents(
            configuration, secrets: secrets, accessControls: accessControls, pool: pool, over: persistent)
        parser = try PinPattern(configuration)
        diagnostics = NodeContentDiagnostics(
            configuration: configuration, rules: accessControls.access, policy: accessControls.policy,
            modules: modules, pool: pool,
            failures: failures,
            cluster: persistent.cluster, coordinator: persistent.coordinator, git: clients.git)
        let probe = UpstreamProbe(
            directory: registry.directory, registries: registry.client,
            modules: configuration.moduleUpstreams,
            parents: configuration.parents, transport: transport)
        upstreams = ActiveUpstreams(
            pool: pool, ofModules: configuration.moduleUpstreams.upstreams + databases.flatMap(\.locations),
            registries: registry.client, ofRegistries: configuration.registryEndpoints,
            parents: configuration.parents, siteNodes: persistent.siteNodes, git: clients.git,
            bypasses: BypassMonitor(probe, logger: output.logger("upstream")),
            pushes: { [responder = registry.responder] in responder.pushes },
            checks: { [policy = persistent.contentPolicy, bucket = persistent.hosting.content.bucket] in
                accessControls.checks + policy.checks(configuration) + (bucket?.checks ?? [])
            }, metrics: persistent.metrics.upstreams)
        names = NamesResponder(
            table: try configuration.nameTable(logins: Set(secrets.registries.keys)),
            inherited: configuration.inherited, access: accessControls.access, learner: persistent.names,
            noteChild: { [deltas = persistent.deltas] in deltas.noteChild() })
        self.secrets = secrets
        var offer = try ClientSetupProvider(configuration, secrets: secrets)
        offer.fetchNames = { [names = persistent.names] in await names.fetchTable(for: configuration) }
        offer.removals = persistent.removals
        clientOffer = offer
        (self.sums, self.configuration, self.clients, self.persistent) = (
            sums, configuration, clients, persistent
        )
    }

    /// Runs background work until the task is cancelled.
    func maintain() async {
        async let images: Void = registry.responder.maintain()
        async let hosting: Void = persistent.hosting.maintain()
        async let deltas: Void = persistent.deltas.maintain()
        async let webhooks: Void = persistent.webhooks.run(
            configuration.webhooks, secrets: secrets.webhooks, client: clients.client)
        async let identity: Void? = clients.accessControls.identity?.run()
        async let bypasses: Void = upstreams.bypasses.run()
        await modules.maintain()
        await identity
        await webhooks
        _ = await (images, hosting, deltas, bypasses)
    }

    var clientAuthorityEnvironment: ClientNodeAuthority.Environment {
        .init(configuration, setup: clientOffer, access: clients.accessControls.access)
    }

    /// Nil if the node is not in a cluster.
    var peersReport: PeersReport? {
        persistent.cluster.map {
            PeersReport(
                cluster: $0, configuration: configuration, pool: upstreams.pool,
                hasBucket: persistent.coordinator.hasSecondTier)
        }
    }

    func pinStore(_ fleet: FleetComponents) -> LocalAdministration {
        LocalAdministration(persistent.hosting, pins: fleet.pins) {
            throw CommandFailure(.software, "this route neither imports nor exports")
        }
    }

    /// Returns the routes that every HTTP server serves.
    func routes(_ status: NodeStatusSource, _ fleet: FleetComponents) -> [Router.Route] {
        let access = clients.accessControls.access
        let fetch = Router.Route(
            .prefix(FetchRoute.path), about: "fetch content without receiving it",
            FetchResponder(content, content: Router(contentRoutes)))
        let scanner = ModuleScanner(persistent.store, mirror: persistent.contentPolicy.mirror)
        let scan = ScanResponder(access: access, scan: scanner.report)
        var pages = statusRoutes(status, fleet).filter {
            configuration.metrics.enabled || $0.path != "/metrics"
        }
        pages.append(
            Router.Route(.exact(ScanResponder.pagePath), about: "vulnerable and outdated modules", scan))
        pages += OperatorDispatcher.routes(
            AlarmRoutes.handlers(status), access: access, audit: persistent.audit)
        let sites = SitesResponder(
            enrollment, access: access, audit: persistent.audit, reports: fleet.service.reports(ofSites:))
        var others = OperatorDispatcher.routes(
            operatorHandlers(fleet) + [scan.reportHandler], access: access, audit: persistent.audit)
        others += sites.routes + [readinessRoute(fleet, isForMembers: false)]
        others += ClientAdmissionResponder(persistent.clientAuthority, audit: persistent.audit).routes
        others.append(DiagnosticAnswerResponder.route(fleet.service))
        others.append(
            NodeAdmissionResponder.route(
                configuration, key: persistent.nodeKey, audit: persistent.audit,
                logger: persistent.output.logger("fleet")))
        others.append(
            Router.Route(
                .exact(PackResponder.path), about: "what a site lacks of a revision",
                PackResponder(fleet.service, content: Router(contentRoutes))))
        if let identity { others += identity.loginRoutes + identity.nodeRoutes }
        others += ClientConfigResponder.routes(clientOffer, access: access, observer: fleet.clients)
        others += fleet.service.reportRoutes + [fetch]
        others += NewMachineGate.guarding(
            BypassObserver.observing(contentRoutes, for: upstreams.bypasses), fleet.service.site)
        var routes = persistent.pullCheck.adding(to: pages + others)
        if configuration.access.settings.anonymousNetworks != nil {
            routes = PublicRoutes.closingOthers(routes, access: access)
        }
        routes = RefusalObserver.observing(routes, fleet.service)
        // It applies the gates itself: to the request that it opens, or to the caller whose request it passes on.
        routes.append(RelayResponder.route(fleet.service, among: routes))
        // A browser's cookie becomes its login before the gate looks for one.
        let hasSignOn = configuration.access.identity.providers.contains { $0.clientID != nil }
        for index in pages.indices where hasSignOn && !["/healthz", "/readyz"].contains(pages[index].path) {
            routes[index] = routes[index].wrapped { CookieResponder($0) }
        }
        return routes
    }

    private func operatorHandlers(_ fleet: FleetComponents) -> [OperatorHandler] {
        let access = clients.accessControls.access
        let service = fleet.service
        let contents = StoreContents(
            persistent.hosting, pins: fleet.pins, names: parser, audit: persistent.audit,
            knowledge: diagnostics)
        let site = persistent.survey.map(SiteContents.Source.survey) ?? .siteNode(SiteNodeContents(transport))
        let groups = [
            FleetRoutes.handlers(service),
            RecoveryRoutes.handlers(service),
            RolloutRoutes.handlers(service),
            SiteRoutes.handlers(
                enrollment, nodeTokens: nodeTokens, candidates: service.candidates(ofSite:),
                reports: service.reports(ofSites:),
                clientNodes: { site in
                    service.clientNodes(ofSite: site).map {
                        KnownClientNode(key: "\($0.state.key)", name: $0.state.name)
                    }
                }, tagConflicts: service.tagConflictNotes(at:)),
            SettingsRoutes.handlers(enrollment, reports: service.reports(ofSites:)),
            DiagnosticRoutes.handlers(service),
            ContentRoutes.handlers(
                contents,
                site: SiteContents(site, coordinator: persistent.coordinator, names: parser),
                access: access),
            PinRoutes.handlers(pinStore(fleet), peers: peersReport, access: access),
        ]
        return Array(groups.joined())
    }

    /// Nil unless a policy rule has requirements.
    var policyGeneration: (any PolicyGeneration.Source)? {
        configuration.policy.contains { $0.requirements != nil } ? persistent.contentPolicy : nil
    }

    private var identity: IdentityResponder? {
        clients.accessControls.identity.map {
            IdentityResponder($0, access: clients.accessControls.access, audit: persistent.audit)
        }
    }

    /// Returns the routes for peers: for their reports, and for content if this node is their parent.
    func memberRoutes(_ status: NodeStatusSource, _ fleet: FleetComponents) -> [Router.Route] {
        let sync = Router.Route(
            .exact(SyncResponder.path), about: "reports of sites",
            SyncResponder(fleet.service, isForMembers: true))
        let claims = Router.Route(
            .exact(ClaimResponder.path), about: "which node of a site fetches a revision",
            fleet.service.site.claimResponder)
        let platforms = Router.Route(
            .exact(PlatformResponder.path), about: "the platforms of a node's clients",
            PlatformResponder(fleet.clients))
        let neighbors = Router.Route(
            .exact(NeighborResponder.path), about: "the rollouts of a site's other nodes",
            fleet.service.site.neighborResponder)
        var common = [sync, claims, platforms, neighbors] + (identity?.nodeRoutes ?? [])
        common.append(
            Router.Route(
                .exact(PeerClientQuery.path), about: "a member's client listener and client nodes",
                PeerClientQueryResponder(
                    persistent.clientAuthority, table: fleet.service.site.clientNodes.table))
        )
        common += DiagnosticPeerResponder.memberRoutes(fleet.service)
        common.append(readinessRoute(fleet, isForMembers: true))
        guard configuration.cluster.isParent else { return common }
        return common + statusRoutes(status, fleet).filter { $0.path == "/healthz" } + contentRoutes
    }

    private func readinessRoute(_ fleet: FleetComponents, isForMembers: Bool) -> Router.Route {
        Router.Route(
            .exact(ReadinessQuery.path), about: "whether a revision is complete at this site",
            fleet.service.site.readinessResponder(isForMembers: isForMembers))
    }

    /// The routes for images, modules and the name table.
    var contentRoutes: [Router.Route] {
        let proxy: any Responder = moduleGate ?? modules
        return registry.routes(behind: imageGate) + [
            Router.Route(
                .exact(NameTable.path), about: "name table: registries, aliases and hosted modules", names),
            Router.Route(
                .exact(UpstreamProbe.path), about: "whether this node reaches its upstreams",
                UpstreamProbeResponder(upstreams.bypasses.probe, access: clients.accessControls.access)),
            Router.Route(
                .prefix(DatabaseResponder.path), about: "Go vulnerability database",
                DatabaseResponder(persistent.contentPolicy.mirror)),
            Router.Route(.prefix("/sumdb/"), about: "checksum databases", proxy),
            Router.Route(.prefix("/"), about: "Go module proxy", proxy),
        ]
    }

    var content: LocalContentService {
        var content = LocalContentService(images: registry.responder, imageGate, modules: modules, moduleGate)
        content.beforePrefetch = { [cluster = persistent.cluster] in await cluster?.waitForNeighbors() }
        return content
    }

    private var imageGate: NameGate? { gated(registry.responder, .images(registry.directory)) }

    private var moduleGate: NameGate? {
        gated(
            modules,
            .modules(
                modules, databases: configuration.sumdbs.map(\.name),
                bypassesParents: configuration.modulesBypassParents))
    }

    /// Wraps a responder in the name check, unless the node has neither parents nor a cluster to check with.
    private func gated(_ responder: any Responder, _ content: NameGate.Content) -> NameGate? {
        guard persistent.cluster != nil || !configuration.upstream.parents.isEmpty else { return nil }
        return NameGate(
            responder, for: content, table: configuration.inherited, checker: persistent.names,
            coordinator: persistent.coordinator)
    }

    private func statusRoutes(_ status: NodeStatusSource, _ fleet: FleetComponents) -> [Router.Route] {
        StatusResponders.routes(
            source: status, metrics: persistent.metrics, access: clients.accessControls.access,
            history: persistent.history,
            cached: persistent.cached, node: persistent.shortKey,
            fleet: { [service = fleet.service] in service.status },
            pages: PageSources(configuration, persistent, fleet))
    }

    /// Returns the store administration that the node's own commands use.
    func administration(_ fleet: FleetComponents) throws(CommandFailure) -> LocalAdministration {
        var transfers = try ImportExport(
            configuration, store: persistent.store, sums: sums, unverified: modules.unverified,
            deltas: persistent.deltas, key: persistent.nodeKey, audit: persistent.audit,
            logger: persistent.output.logger("import"))
        transfers.applyImport = {
            [policy = persistent.contentPolicy, isEnabled = configuration.vulndb.enabled] in
            await policy.applyImport(usesDatabase: isEnabled)
        }
        return LocalAdministration(persistent.hosting, pins: fleet.pins, fleet: fleet.service) {
            [transfers] in transfers
        }
    }
}
