import Access
import Bandwidth
import ChunkStore
import ClientAdmission
import ClientConfig
import ClientJoin
import ContentAdmin
import ContentPolicy
import DeltaTransfer
import GoGit
import GoProxyCore
import Gossip
import HTTPFront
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
import ZoneCopies

/// The components that serve clients under one version of the configuration and its files. A reload replaces
/// them with a new set over the same store; in-flight responses finish on the old set.
package struct ServingComponents: Sendable {
    package let configuration: NodeConfiguration
    package let secrets: NodeSecrets
    package let clients: ServingClients
    /// The transport to upstreams and parents.
    package let transport: TunnelTransport
    package let modules: GoModuleResponder
    package let upstreams: ActiveUpstreams
    package let parser: PinPattern
    package let registry: RegistryComponents
    package let sums: SumDBs
    let clientOffer: ClientSetupProvider
    package let diagnostics: NodeContentDiagnostics
    package let persistent: PersistentComponents
    private let names: NamesResponder

    init(
        _ configuration: NodeConfiguration, secrets: NodeSecrets, clients: ServingClients,
        over persistent: PersistentComponents
    ) async throws {
        let (accessControls, output, audit) = (clients.accessControls, persistent.output, persistent.audit)
        accessControls.access.connect(clientNodes: persistent.clientAuthority)
        let siteTransport = persistent.siteNodes.map { SiteNodeTransport(clients.transport, nodes: $0) }
        transport = TunnelTransport(
            siteTransport ?? clients.transport, network: persistent.cluster?.network,
            timeout: configuration.upstream.firstByteTimeout, bandwidth: persistent.bandwidth
        ) { [parents = configuration.parents, events = persistent.events] origin in
            if parents.contains(where: { $0.base.origin == origin }) { events.send(.parentUnverified) }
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
            failures: failures, deltas: persistent.deltas,
            host: persistent.host.map { host in { host.moduleHost(storingWith: $0) } },
            logger: output.logger("go"))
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
            parents: configuration.parents, pool: pool)
        upstreams = ActiveUpstreams(
            pool: pool, ofModules: configuration.moduleUpstreams.upstreams + databases.flatMap(\.locations),
            registries: registry.client, ofRegistries: configuration.registryEndpoints,
            parents: configuration.parents, siteNodes: persistent.siteNodes, git: clients.git,
            bypasses: BypassMonitor(probe, logger: output.logger("upstream")),
            pushes: { [responder = registry.responder] in responder.pushes },
            checks: { [policy = persistent.contentPolicy, host = persistent.host] in
                accessControls.checks + policy.checks(configuration) + (host?.checks ?? [])
            }, metrics: persistent.metrics.upstreams)
        names = NamesResponder(
            table: try configuration.nameTable(logins: Set(secrets.registries.keys)),
            inherited: configuration.inherited, access: accessControls.access, learner: persistent.names,
            noteChild: { [deltas = persistent.deltas] in deltas.noteChild() })
        self.secrets = secrets
        var offer = try ClientSetupProvider(configuration, secrets: secrets)
        offer.fetchNames = { [names = persistent.names] in await names.fetchTable(for: configuration) }
        clientOffer = offer
        (self.sums, self.configuration, self.clients, self.persistent) = (
            sums, configuration, clients, persistent
        )
    }

    /// Runs background work until the task is cancelled.
    package func maintain() async {
        async let images: Void = registry.responder.maintain()
        async let deltas: Void = persistent.deltas.maintain()
        async let identity: Void? = clients.accessControls.identity?.run()
        async let bypasses: Void = upstreams.bypasses.run()
        await modules.maintain()
        await identity
        _ = await (images, deltas, bypasses)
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

    var administration: LocalAdministration {
        LocalAdministration(persistent.store, host: persistent.host, pins: persistent.pins)
    }

    /// Nil unless a policy rule has requirements.
    var policyGeneration: (any PolicyGeneration.Source)? {
        configuration.policy.contains { $0.requirements != nil } ? persistent.contentPolicy : nil
    }

    /// The routes for images, modules and the name table.
    package var contentRoutes: [Router.Route] {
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

    package var content: LocalContentService {
        var content = LocalContentService(images: registry.responder, imageGate, modules: modules, moduleGate)
        content.beforePrefetch = { [cluster = persistent.cluster] in await cluster?.waitForNeighbors() }
        return content
    }

    private var imageGate: NameGate? { gated(registry.responder, .images(registry.responder)) }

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
}
