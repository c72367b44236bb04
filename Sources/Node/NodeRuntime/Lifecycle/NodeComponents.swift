import Access
import AutoTLS
import Bandwidth
import ChunkStore
import ClientConfig
import ContentAdmin
import ContentPolicy
import DeltaTransfer
import Glibc
import Gossip
import HTTPFront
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
import Routing
import StatusReport
import StatusUI
import Support
import Synchronization
import Upstream
import Vulnerabilities
import Warming
import ZoneCopies

/// The components behind the HTTP servers: the store, the upstreams, the fetch coordinator and the endpoints.
package final class NodeComponents: Sendable {
    package let metrics: Metrics
    package let status: NodeStatusSource
    private let accessProblems: AccessProblems
    /// The features' shares of the node.
    let parts: [any NodePart]
    package let persistent: PersistentComponents
    private let serving: Mutex<ServingComponents>
    private let openClients: OpenClients
    /// Routes the requests of peers that use this node as their parent. Created on the first such request.
    private let memberFront = Mutex<(@Sendable (PeerIdentity) -> any Responder)?>(nil)
    /// Nil outside a cluster.
    private let loginSharing = Mutex<LoginSharing?>(nil)
    /// Nil unless the node takes part in a cluster.
    private let zone = Mutex<ZoneComponents?>(nil)
    private let certificateService = Mutex<CertificateService?>(nil)
    /// Yields each new set of serving components, which then runs the background work.
    private let (successions, succeeds) = AsyncStream<ServingComponents>.makeStream(
        bufferingPolicy: .bufferingNewest(1))

    /// Opens the store and the features. `owner` closes whatever has been opened, also after an error.
    /// - Throws: `CommandFailure` with the remedy.
    package static func open(
        _ start: NodeStart, features: [any Feature], owner: ComponentOwner,
        progress: @escaping @Sendable (String) -> Void
    ) async throws -> NodeComponents {
        let output = start.output
        var configuration = start.configuration
        let folder = DataDirectory(configuration.node.dataDirectory)
        // Opening the store waits for the disk, so the other components are created concurrently.
        let opening = Task { [logger = output.logger("store")] in
            try await start.configuration.openStore(logger: logger, progress: progress)
        }
        owner.onStop(at: .store) {
            opening.cancel()
            try? await opening.value.close()
        }
        let clients = try await ServingClients(
            configuration, secrets: start.secrets, commandSecret: start.commandSecret, logins: start.logins,
            output: output, link: start.bandwidth.link)
        let open = OpenClients(clients)
        owner.onStop(at: .clients) { await open.close() }
        let auditFile = try FileAuditLog.open(configuration, folder, logger: output.logger("audit"))
        owner.onStop(at: .auditLog) { auditFile?.close() }
        let store: ChunkStore
        do {
            store = try await withTaskCancellationHandler {
                try await opening.value
            } onCancel: {
                opening.cancel()
            }
            try await StateFile.onThread { StoreHandover(start.configuration) }.perform(
                in: store, logger: output.logger("store"))
        } catch {
            throw CommandFailure(opening: folder, error)
        }
        let persistent = try await PersistentComponents(start, store: store, audit: auditFile ?? NoAuditLog())
        configuration.inherited = persistent.names.table(for: configuration)
        do {
            let serving = try await ServingComponents(
                configuration, secrets: start.secrets, clients: clients, over: persistent)
            persistent.contentPolicy.connect(serving.prefetcher)
            clients.accessControls.verifiedCredentials.store?.connect { [keeper = persistent.keeper] in
                await keeper.keeps($0)
            }
            var parts: [any NodePart] = []
            for feature in features {
                parts.append(try await feature.start(serving: serving, over: persistent))
            }
            persistent.events.deliver(to: parts)
            // The parts refer to the events in turn.
            owner.onStop(at: .clients) { persistent.events.deliver(to: []) }
            return NodeComponents(serving, parts: parts, clients: open)
        } catch let failure as CommandFailure {
            throw failure
        } catch {
            throw CommandFailure(.inputOutput, "cannot read the stored checksum database state: \(error)")
        }
    }

    private init(_ serving: ServingComponents, parts: [any NodePart], clients: OpenClients) {
        persistent = serving.persistent
        metrics = persistent.metrics
        self.parts = parts
        openClients = clients
        accessProblems = AccessProblems(
            mirror: persistent.contentPolicy.mirror, logger: persistent.output.logger("access"))
        status = NodeStatusSource(serving, parts: parts)
        self.serving = Mutex(serving)
        follow(serving)
        succeeds.yield(serving)
    }

    /// The active configuration.
    package var configuration: NodeConfiguration { serving.withLock { $0.configuration } }

    package var secrets: NodeSecrets { serving.withLock { $0.secrets } }

    package var certificates: CertificateService {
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

    package var site: (any SiteState)? { parts.lazy.compactMap(\.site).first }
    package var names: NameLearner { persistent.names }

    /// Returns the current content endpoints, or nil if they still use `table` as their inherited
    /// names.
    func successor(of table: NameTable) -> ContentEndpoints? {
        let present = serving.withLock { $0 }
        return present.configuration.inherited == table
            ? nil : (Router(present.contentRoutes), present.content)
    }

    package var access: AccessRules { serving.withLock { $0.clients.accessControls.access } }

    /// Returns the service for dockerd's tunnels under the current configuration. Blocks.
    /// - Parameter responder: that of the client listener.
    func tunnels(to responder: any Responder) -> RegistryTunnels {
        let current = serving.withLock { $0 }
        let node = TunnelNode(
            responder: responder, access: current.clients.accessControls.access,
            policy: current.clients.accessControls.policy, directory: current.registry.directory,
            coordinator: persistent.coordinator, sessions: persistent.logins,
            isClientNode: current.configuration.mode.isClientNode, bypasses: current.upstreams.bypasses,
            report: NodeRoutes(of: parts, for: current).fallbackObserver)
        return RegistryTunnels(
            current.configuration, node: node, proxies: current.secrets.proxies,
            logger: persistent.output.logger("registry"))
    }

    /// Offers this node's content to the cluster and starts communicating with peers.
    func joinCluster() async throws {
        guard let cluster = persistent.cluster else { return }
        let logger = persistent.output.logger("peers")
        let front = TunnelServer(secret: persistent.commandSecret) { [weak self] peer in
            self?.presentFront(peer)
        }
        let content = StoreContent(
            persistent.coordinator, names: persistent.sharedNames, tunnelServer: front,
            hosting: { [host = persistent.host] in await host?.answer($0, from: $1) ?? .unsupported },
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
        let components = ZoneComponents(
            configuration, cluster: cluster, over: persistent, pins: persistent.pins
        ) {
            [weak self] in
            guard let upstreams = self?.serving.withLock({ $0.upstreams }) else { return false }
            return upstreams.mayLoseContent || upstreams.hasOutage(parentOutages: [:], cluster: cluster)
        } intake: { [weak self] in
            self?.serving.withLock { LocalCopyIntake(images: $0.registry.responder, modules: $0.modules) }
        }
        zone.withLock { $0 = components }
        try await cluster.serve(
            content,
            inventory: cluster.inventory(of: persistent.store, names: persistent.sharedNames, logger: logger),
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

    private var presentFront: @Sendable (PeerIdentity) -> any Responder {
        memberFront.withLock { front in
            if let front { return front }
            var routes = [
                Router.Route(.exact(CertificateService.path), about: "TLS certificates", certificates)
            ]
            if let rotation = persistent.cluster?.rotation {
                routes.append(Router.Route(.exact(RotationService.path), about: "key rotations", rotation))
            }
            let current = serving.withLock { $0 }
            let added = NodeRoutes(of: parts, for: current)
            let router = Router(routes + current.memberRoutes(status, adding: added))
            let present: @Sendable (PeerIdentity) -> any Responder = { [wrap = added.wrapForMember] in
                wrap($0, router)
            }
            front = present
            return present
        }
    }

    var policyGeneration: (any PolicyGeneration.Source)? { serving.withLock { $0 }.policyGeneration }

    /// The routes of the clients' listener.
    var clientRoutes: [Router.Route] {
        let current = serving.withLock { $0 }
        let added = NodeRoutes(of: parts, for: current)
        return added.wrapForClients(current.routes(status, adding: added))
    }

    var warmingEnvironment: ScheduledWarming.Environment {
        let current = serving.withLock { $0 }
        return (current.configuration, current.parser, current.content, current.administration)
    }

    var bypasses: BypassMonitor { serving.withLock { $0.upstreams.bypasses } }

    private var upstreamsHandler: OperatorHandler {
        AdminProtocol.upstreams.handler { [bypasses] query, _ in await bypasses.answer(query) }
    }

    /// Returns the routes of the listener for the node's own commands.
    func controlRoutes(reload: @escaping AdminResponder.Reload) -> [Router.Route] {
        let current = serving.withLock { $0 }
        let added = NodeRoutes(of: parts, for: current)
        return current.routes(status, adding: added) + [
            Router.Route(
                .prefix(AdminProtocol.prefix), about: "administration",
                AdminResponder(
                    administration: current.administration,
                    token: persistent.commandSecret, audit: persistent.audit, cluster: persistent.cluster,
                    peers: current.peersReport,
                    streams: added.adminStreams,
                    others: [persistent.diagnostics.adminHandler, upstreamsHandler] + added.adminCalls
                        + AdminHandlers.clientNodes(
                            persistent.clientAuthority, reported: added.clientNodes),
                    reload: reload))
        ]
    }

    /// Applies a new configuration and the current contents of its files. This replaces the routes.
    ///
    /// - Parameter prepare: runs after the new components are built and before anything is replaced.
    /// - Throws: an error with the remedy. Nothing has changed in that case.
    package func renew(_ configuration: NodeConfiguration, prepare: () async throws -> Void) async throws {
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
            for part in parts { try await part.prepare(next) }
            try persistent.store.applyLimits(of: configuration.storeConfiguration)
        } catch {
            await clients.close()
            throw error
        }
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
        openClients.replace(with: clients)
        await CachedSources.follow(
            configuration, in: persistent.store, logger: persistent.output.logger("store"))
        for part in parts { await part.finishReload(configuration) }
        // The report that follows a reload may leave before the node has its certificate for client nodes.
        await persistent.clientAuthority.refresh()
        if persistent.clientAuthority.ownAddress != clientListener {
            persistent.events.send(.contactChanged)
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
        status.follows(next.upstreams)
        status.follows(SiteNodeContents(next.transport))
        persistent.output.problems.setEnrollment(next.configuration.siteNode)
        follow(next)
        persistent.events.send(.serving(next))
        memberFront.withLock { $0 = nil }
        succeeds.yield(next)
    }

    private func follow(_ serving: ServingComponents) {
        let configuration = serving.configuration
        persistent.names.follow(configuration, over: serving.transport)
        accessProblems.follow(configuration, identity: serving.clients.accessControls.identity)
        persistent.clientAuthority.configure(serving.clientAuthorityEnvironment)
        persistent.output.logger("node").problems.set(configuration.siteProblems, for: .site("enrollment"))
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

    /// Runs the background work of each configuration in turn, until the task is canceled.
    package func maintain() async {
        let sharing = loginSharing.withLock { $0 }
        let zone = zone.withLock { $0 }
        async let logins: Void? = sharing?.run()
        async let copying: Void? = zone?.run()
        var work: Task<Void, Never>?
        for await serving in successions {
            work?.cancel()
            await work?.value
            let own: [ComponentOwner.Action] = [
                { await serving.keep() },
                { await serving.completeImages(serving.persistent.completer, zone: zone) },
                { await serving.maintain() },
            ]
            let services = own + parts.map { part in { @Sendable in await part.maintain(serving) } }
            work = Task { await ComponentOwner.runConcurrently(services) }
        }
        work?.cancel()
        await work?.value
        await copying
        await logins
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
    func closeUnused() async { await openClients.closeUnused(persistent.output.logger("node")) }
}
