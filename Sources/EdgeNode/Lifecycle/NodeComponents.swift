import Access
import AutoTLS
import Backup
import Bandwidth
import BucketStore
import ChunkStore
import ClientAdmission
import ClientConfig
import ContentAdmin
import ContentPolicy
import DeltaTransfer
import FleetHeadOffice
import FleetModel
import FleetSite
import FleetSiteJoin
import Glibc
import Gossip
import HTTPFront
import HeadOfficeChart
import HeadOfficeSetup
import Hosting
import Logging
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeHealth
import NodeLogging
import OperatorAPI
import PeerExchange
import Prefetch
import Problems
import ProxyFront
import PullThrough
import Replication
import Routing
import SiteClients
import StatusReport
import StatusUI
import Support
import Synchronization
import Upstream
import Vulnerabilities
import Warming
import Webhooks
import ZoneCopies

/// The components behind the HTTP servers: the store, the upstreams, the fetch coordinator and the endpoints.
final class NodeComponents: Sendable {
    let metrics: Metrics
    let status: NodeStatusSource
    let health: HostedHealthMonitor
    private let accessProblems: AccessProblems
    private let fleet: FleetComponents
    let persistent: PersistentComponents
    private let auditFile: FileAuditLog?
    private let serving: Mutex<ServingComponents>
    private let previous = RetiredComponents()
    /// Routes the requests of peers that use this node as their parent. Created on the first such request.
    private let memberFront = Mutex<Router?>(nil)
    /// Nil outside a cluster.
    private let loginSharing = Mutex<LoginSharing?>(nil)
    /// Nil unless the node takes part in a cluster.
    private let zone = Mutex<ZoneComponents?>(nil)
    private let certificateService = Mutex<CertificateService?>(nil)
    /// Yields each new set of serving components, which then runs the background work.
    private let (successions, succeeds) = AsyncStream<ServingComponents>.makeStream(
        bufferingPolicy: .bufferingNewest(1))

    /// - Parameter commandSecret: the secret with which the node's own commands authenticate.
    /// - Throws: `CommandFailure` with the remedy. Nothing is left open.
    static func open(
        _ configuration: NodeConfiguration, folder: DataDirectory, secrets: NodeSecrets, key: NodeKey,
        records: SiteRecords, settings: SettingsStore,
        commandSecret: String, logins: SessionTokenIssuer, bandwidth: BandwidthLimiter,
        cluster: ClusterRuntime? = nil, output: LogOutput,
        progress: @escaping @Sendable (String) -> Void
    ) async throws -> NodeComponents {
        let bucket = try BucketConnection(
            configuration.bucket.location, configuration,
            identity: BucketIdentity.load(configuration, from: folder), logger: output.logger("bucket"),
            version: Version.text)
        // Opening the store waits for the disk, so the other components are created concurrently.
        let opening = Task { [logger = output.logger("store")] in
            let store = try await configuration.openStore(logger: logger, progress: progress)
            do {
                try await StateFile.onThread { StoreHandover(configuration) }.perform(
                    in: store, logger: logger)
            } catch {
                await store.close()
                throw error
            }
            return store
        }
        let sites = await InventoryStore(directory: folder.fleet, logger: output.logger("fleet"))
        let clients: ServingClients
        do {
            clients = try await ServingClients(
                configuration, secrets: secrets, commandSecret: commandSecret, logins: logins, output: output,
                link: bandwidth.link)
        } catch {
            await abandon(opening)
            throw error
        }
        let auditFile: FileAuditLog?
        do { auditFile = try FileAuditLog.open(configuration, folder, logger: output.logger("audit")) } catch
        {
            await abandon(opening)
            await clients.close()
            throw error
        }
        let store: ChunkStore
        do {
            store = try await withTaskCancellationHandler {
                try await opening.value
            } onCancel: {
                opening.cancel()
            }
        } catch {
            await clients.close()
            auditFile?.close()
            throw CommandFailure(opening: folder, error)
        }
        let metrics = Metrics(bandwidth: bandwidth)
        let audit: any AuditLog = auditFile ?? NoAuditLog()
        let peers = cluster.map { NetworkPeerClient($0.network) }
        let meter = cluster?.network.meter ?? SourceMeter(bandwidth: bandwidth)
        meter.configure(isMetered: configuration.bandwidth.isMetered)
        let deltas = DeltaService(
            directory: folder.deltas, settings: configuration.deltaSettings, limits: .ofThisMachine,
            store: store,
            peers: peers, metrics: metrics.deltas, logger: output.logger("deltas"), bandwidth: bandwidth,
            meter: meter)
        let bucketCache =
            configuration.bucket.cacheFor > .zero ? bucket.map { BucketCache($0.store, store: store) } : nil
        let coordinator = FetchCoordinator(
            store: store, metrics: metrics.content, audit: audit, peers: peers, deltas: deltas,
            secondTier: bucketCache, meter: meter,
            logger: output.logger("delivery"))
        let hosting: HostingService
        do {
            hosting = try await HostingService(
                configuration.hostedTables(of: key.id), bucket: bucket?.store, coordinator: coordinator,
                deltas: deltas,
                audit: audit,
                logger: output.logger("hosting"))
        } catch {
            await store.close()
            await clients.close()
            auditFile?.close()
            throw CommandFailure(opening: folder, error)
        }
        let webhooks = WebhookService.observing(
            hosting.content, configuration, logger: output.logger("webhooks"))
        metrics.webhooks.set { webhooks.counts }
        let names = await NameLearner.open(
            configuration, key: key.id, cluster: cluster, logger: output.logger("names")
        ) { [replica = hosting.content.hosted] pattern in
            replica.hasModule { pattern.pattern.matches($0) }
        }
        hosting.content.hosted.observeModules { [weak names] in names?.noteModuleChange() }
        let siteNodes = SiteNodes(configuration, link: bandwidth.link)
        let survey =
            siteNodes != nil
            ? nil
            : SiteSurvey(
                coordinator: coordinator, metrics: metrics, name: configuration.node.shownName ?? "this node",
                platform: .ofThisMachine, historyFile: folder.nameHistory,
                logger: output.logger("store"))
        let persistent = PersistentComponents(
            coordinator: coordinator, metrics: metrics, audit: audit, cluster: cluster, bandwidth: bandwidth,
            nodeKey: key,
            commandSecret: commandSecret, logins: logins, output: output, hosting: hosting, deltas: deltas,
            history: (try? await DataDirectory.threads.get().run { TrafficHistory(path: folder.history) })
                ?? TrafficHistory(path: nil),
            cached: ContentOverviewCache(store), names: names, webhooks: webhooks,
            contentPolicy: ContentPolicy(
                mirror: DatabaseMirror(store, logger: output.logger("vulndb")),
                firstSeen: FirstSeenLog(path: folder.firstSeen, logger: output.logger("policy")),
                audit: audit, logger: output.logger("policy")), bucket: bucket, bucketCache: bucketCache,
            sites: sites, settings: settings, siteNodes: siteNodes,
            clientAuthority: ClientNodeAuthority(
                key: key, cluster: cluster, logger: output.logger("clients")),
            completer: ImageCompleter(
                store: store, platform: .ofThisMachine, path: folder.pendingCompletions,
                logger: output.logger("registry")), survey: survey)
        do {
            var configuration = configuration
            configuration.inherited = names.table(for: configuration)
            let serving = try await ServingComponents(
                configuration, secrets: secrets, clients: clients, over: persistent)
            let fleet = try await FileBytes.onThread {
                FleetComponents(serving, over: persistent, key: key, records: records)
            }
            return NodeComponents(serving, over: persistent, fleet: fleet, auditFile: auditFile)
        } catch {
            await store.close()
            await clients.close()
            auditFile?.close()
            if let failure = error as? CommandFailure { throw failure }
            throw CommandFailure(
                .inputOutput, "cannot read the stored checksum database state: \(error)")
        }
    }

    /// Cancels opening the store, and closes the store if it opened anyway.
    private static func abandon(_ opening: Task<ChunkStore, any Error>) async {
        opening.cancel()
        if let store = try? await opening.value { await store.close() }
    }

    private init(
        _ serving: ServingComponents, over persistent: PersistentComponents,
        fleet: FleetComponents,
        auditFile: FileAuditLog?
    ) {
        accessProblems = AccessProblems(
            mirror: persistent.contentPolicy.mirror, logger: persistent.output.logger("access"))
        accessProblems.follow(serving.configuration, identity: serving.clients.accessControls.identity)
        HeadOfficeReport.watchProblems(logger: persistent.output.logger("fleet"))
        health = HostedHealthMonitor(
            persistent.hosting.content, configuration: serving.configuration, cluster: persistent.cluster,
            logger: persistent.output.logger("hosting"))
        status = NodeStatusSource(serving, over: persistent, health: health, fleet: fleet)
        metrics = persistent.metrics
        (self.persistent, self.fleet, self.auditFile) = (persistent, fleet, auditFile)
        self.serving = Mutex(serving)
        persistent.names.follow(serving.configuration, over: serving.transport)
        persistent.clientAuthority.configure(serving.clientAuthorityEnvironment)
        succeeds.yield(serving)
    }

    /// The active configuration.
    var configuration: NodeConfiguration { serving.withLock { $0.configuration } }

    var secrets: NodeSecrets { serving.withLock { $0.secrets } }

    var certificates: CertificateService {
        certificateService.withLock { service in
            if let service { return service }
            let created = CertificateService(
                configuration.tlsDirectory, key: persistent.nodeKey, network: persistent.cluster?.network,
                logger: persistent.output.logger("tls")
            ) { [weak self] in self?.configuration.ownHosts ?? [] }
            service = created
            return created
        }
    }

    var clients: ClientMonitor { fleet.clients }
    var rolloutRegistries: Set<String> {
        clients.neededRegistries.union(fleet.service.site.followedRegistries)
    }
    var hasOutage: Bool { fleet.service.site.hasOutage }
    var names: NameLearner { persistent.names }

    func restoreTagsOfRollouts() async { await fleet.service.site.restoreTags() }

    /// Returns the current content endpoints, or nil if they still use `table` as their inherited
    /// names.
    func successor(of table: NameTable) -> ContentEndpoints? {
        let present = serving.withLock { $0 }
        return present.configuration.inherited == table
            ? nil : (Router(present.contentRoutes), present.content)
    }

    var access: AccessRules { serving.withLock { $0.clients.accessControls.access } }

    /// Returns the service for dockerd's tunnels under the current configuration. Blocks.
    /// - Parameter responder: that of the client listener.
    func tunnels(to responder: any Responder) -> RegistryTunnels {
        let current = serving.withLock { $0 }
        let node = TunnelNode(
            responder: responder, access: current.clients.accessControls.access,
            policy: current.clients.accessControls.policy, directory: current.registry.directory,
            coordinator: persistent.coordinator, sessions: persistent.logins,
            isClientNode: current.configuration.mode.isClientNode, bypasses: current.upstreams.bypasses,
            report: PullObserver.observingFallbacks(for: clients, ignoring: BuiltInImage.repository))
        return RegistryTunnels(
            current.configuration, node: node, proxies: current.secrets.proxies,
            logger: persistent.output.logger("registry"))
    }

    /// Offers this node's content to the cluster and starts communicating with peers.
    func joinCluster() async throws {
        guard let cluster = persistent.cluster else { return }
        let logger = persistent.output.logger("peers")
        let front = TunnelServer(secret: persistent.commandSecret) { [weak self] peer in
            guard let self else { return nil }
            let routes = serving.withLock { $0.nodeTokens }.responder(for: peer, over: presentFront)
            return fleet.service.responder(for: peer, over: routes)
        }
        let content = StoreContent(
            persistent.coordinator, names: .all, tunnelServer: front,
            hosting: { [content = persistent.hosting.content] in await content.answer($0, from: $1) },
            deltas: { [deltas = persistent.deltas] in await deltas.answer($0, from: $1, content: $2) },
            logger: logger
        )
        cluster.gossip.answerQueries { [authority = persistent.clientAuthority] datagram in
            guard let query = DiscoveryQuery(datagram, tags: authority.tags.map(\.bytes)),
                let listener = authority.ownAddress.flatMap({ try? ListenAddress(parsing: $0) })
            else { return nil }
            return query.answer(port: UInt16(clamping: listener.port))
        }
        await shareLogins(in: cluster, logger: logger)
        let parts = ZoneComponents(configuration, cluster: cluster, over: persistent, pins: fleet.pins) {
            [weak self] in
            guard let upstreams = self?.serving.withLock({ $0.upstreams }) else { return false }
            return upstreams.mayLoseContent || upstreams.hasOutage(parentOutages: [:], cluster: cluster)
        } intake: { [weak self] in
            self?.serving.withLock { LocalCopyIntake(images: $0.registry.responder, modules: $0.modules) }
        }
        zone.withLock { $0 = parts }
        try await cluster.serve(
            content, inventory: cluster.inventory(of: persistent.store, logger: logger),
            link: persistent.bandwidth.link)
    }

    private func shareLogins(in cluster: ClusterRuntime, logger: Logger) async {
        guard let store = serving.withLock({ $0.clients.accessControls.verifiedCredentials.store }) else {
            return
        }
        let sharing = LoginSharing(store: store, network: cluster.network, logger: logger) { [weak self] in
            self?.serving.withLock { $0.configuration.access.verifiedCredentials.grace > .zero } ?? false
        }
        await sharing.start()
        loginSharing.withLock { $0 = sharing }
    }

    private var presentFront: Router {
        memberFront.withLock { front in
            if let front { return front }
            var routes = [
                Router.Route(.exact(CertificateService.path), about: "TLS certificates", certificates)
            ]
            if let rotation = persistent.cluster?.rotation {
                routes.append(Router.Route(.exact(RotationService.path), about: "key rotations", rotation))
            }
            let present = Router(routes + serving.withLock { $0 }.memberRoutes(status, fleet))
            front = present
            return present
        }
    }

    var policyGeneration: (any PolicyGeneration.Source)? { serving.withLock { $0 }.policyGeneration }

    /// The routes that every HTTP server serves.
    var routes: [Router.Route] { serving.withLock { $0 }.routes(status, fleet) }

    var warmingEnvironment: ScheduledWarming.Environment {
        let current = serving.withLock { $0 }
        return (current.configuration, current.parser, current.content, current.pinStore(fleet))
    }

    var bypasses: BypassMonitor { serving.withLock { $0.upstreams.bypasses } }

    private var upstreamsHandler: OperatorHandler {
        AdminProtocol.upstreams.handler { [bypasses] query, _ in await bypasses.answer(query) }
    }

    /// Returns the routes that only the node's own commands may use.
    func controlRoutes(reload: @escaping AdminResponder.Reload) throws(CommandFailure) -> [Router.Route] {
        [
            Router.Route(
                .prefix(AdminProtocol.prefix), about: "administration",
                AdminResponder(
                    administration: try serving.withLock { $0 }.administration(fleet),
                    token: persistent.commandSecret, audit: persistent.audit, cluster: persistent.cluster,
                    peers: serving.withLock { $0 }.peersReport,
                    backup: BackupResponder(
                        LocalBackupNode(persistent.hosting, pins: fleet.pins, audit: persistent.audit)),
                    runners: fleet.service.site.runners,
                    others: [persistent.diagnostics.adminHandler, upstreamsHandler]
                        + AdminHandlers.clientNodes(
                            persistent.clientAuthority, table: fleet.service.site.clientNodes.table),
                    reload: reload))
        ]
    }

    /// Applies a new configuration and the current contents of its files. This replaces `routes`.
    ///
    /// - Parameter prepare: runs after the new components are built and before anything is replaced.
    /// - Throws: an error with the remedy. Nothing has changed in that case.
    func renew(_ configuration: NodeConfiguration, prepare: () async throws -> Void) async throws {
        let secrets = try await NodeSecrets.readAside(for: configuration)
        let last = serving.withLock { $0 }
        let verified = last.clients.accessControls.verifiedCredentials
        let isSame = last.configuration.access.verifiedCredentials == configuration.access.verifiedCredentials
        let clients = try await ServingClients(
            configuration, secrets: secrets, commandSecret: persistent.commandSecret,
            logins: persistent.logins,
            output: persistent.output, link: persistent.bandwidth.link,
            verifiedCredentials: isSame
                ? verified
                : VerifiedCredentialCache(configuration.access.verifiedCredentials, store: verified.store))
        let next: ServingComponents
        do {
            next = try await ServingComponents(
                configuration, secrets: secrets, clients: clients, over: persistent)
            try await prepare()
            try await persistent.hosting.content.configure(configuration.hostedTables(of: fleet.node))
            try persistent.store.applyLimits(of: configuration.storeConfiguration)
        } catch {
            await clients.close()
            throw error
        }
        persistent.webhooks.configure(configuration.webhooks)
        await removeShadowedModules(last, next)
        // This comes first, so that the fetches that the new configuration starts wait for new neighbors.
        if configuration.mode.cluster.list != last.configuration.mode.cluster.list {
            persistent.cluster?.setStaticMembers(of: configuration)
        }
        let clientListener = persistent.clientAuthority.ownAddress
        serve(by: next)
        zone.withLock { $0 }?.configure(configuration)
        persistent.bandwidth.setSchedule(configuration.bandwidth.rates)
        persistent.siteNodes?.configure(configuration)
        persistent.deltas.configure(configuration.deltaSettings)
        persistent.coordinator.meter.configure(isMetered: configuration.bandwidth.isMetered)
        previous.retire(last.clients)
        await CachedSources.follow(
            configuration, in: persistent.store, logger: persistent.output.logger("store"))
        await health.configure(configuration)
        // The report that follows a reload may leave before the node has its certificate for client nodes.
        await persistent.clientAuthority.refresh()
        if persistent.clientAuthority.ownAddress != clientListener {
            persistent.linkChannel.send(.reportRequested)
        }
    }

    /// Like `renew`, for a configuration that differs only in its inherited names. No file is reread.
    func renewNames(_ configuration: NodeConfiguration) async throws {
        let last = serving.withLock { $0 }
        let next = try await ServingComponents(
            configuration, secrets: last.secrets, clients: last.clients, over: persistent)
        await removeShadowedModules(last, next)
        serve(by: next)
    }

    private func serve(by next: ServingComponents) {
        serving.withLock { $0 = next }
        memberFront.withLock { $0 = nil }
        persistent.names.follow(next.configuration, over: next.transport)
        status.follows(next.upstreams)
        status.follows(SiteNodeContents(next.transport))
        accessProblems.follow(next.configuration, identity: next.clients.accessControls.identity)
        persistent.output.problems.setEnrollment(next.configuration.siteNode)
        persistent.clientAuthority.configure(next.clientAuthorityEnvironment)
        fleet.configure(next, persistent)
        succeeds.yield(next)
    }

    /// Cached modules never expire, so public ones must be removed when a parent starts to host their paths.
    private func removeShadowedModules(_ last: ServingComponents, _ next: ServingComponents) async {
        let before = last.configuration.inherited.modules
        let added = next.configuration.inherited.modules.filter { !before.contains($0) }
        let logger = persistent.output.logger("names")
        do {
            let count = try await RemoteModules.removePublicFiles(of: added, from: persistent.store)
            if count > 0 {
                logger.notice(
                    "a parent now hosts modules that were cached from a public upstream; cached files removed: \(count)"
                )
            }
        } catch {
            logger.error(
                "a parent now hosts modules that were cached from a public upstream, but removing the cached files failed: \(error)"
            )
        }
    }

    /// Runs background work until the task is cancelled.
    func maintain() async {
        async let cache: Void? = persistent.bucketCache?.run()
        let sharing = loginSharing.withLock { $0 }
        async let logins: Void? = sharing?.run()
        async let copying: Void? = zone.withLock { $0 }?.run()
        var work: Task<Void, Never>?
        for await parts in successions {
            work?.cancel()
            await work?.value
            work = Task {
                async let keeping: Void = fleet.keep(parts, persistent)
                async let completing: Void = parts.completeImages(
                    persistent.completer, zone: zone.withLock { $0 })
                await parts.maintain()
                await completing
                await keeping
            }
        }
        work?.cancel()
        await work?.value
        await cache
        await copying
        await logins
    }

    /// Reports to the head office and installs rollouts until the task is cancelled.
    /// - Parameter apply: applies the settings of the active rollouts.
    func runFleet(link: any LinkHost, apply: @escaping @Sendable (SettingsLayer?) async throws -> Void) async
    {
        await fleet.service.run(link: link, apply: apply)
    }

    /// Records the traffic history until the task is cancelled.
    func keepHistory() async {
        let (history, metrics) = (persistent.history, persistent.metrics)
        func recordSample() async {
            guard let store = await status.store.status() else { return }
            try? await DataDirectory.threads.get().run {
                history.add(TrafficSample(store, metrics), now: Int64(time(nil)))
            }
        }
        await PeriodicTask.run(every: .seconds(60)) { await recordSample() }
        await recordSample()
        try? await DataDirectory.threads.get().run { history.save() }
    }

    /// Closes the unused clients of previous configurations until the task is cancelled.
    func closeUnused() async { await previous.closeUnused(persistent.output.logger("node")) }

    /// Closes all components. The store closes last, followed only by the audit log.
    func close() async {
        await persistent.cluster?.stop()
        await previous.close()
        await serving.withLock { $0 }.clients.close()
        await persistent.store.close()
        auditFile?.close()
    }
}
