import Fleet
import FleetSync
import Gossip
import HTTPFront
import NodeConfig
import Prefetch
import PullThrough
import StatusReport
import Support
import Workloads

/// Rollouts and `[keep]`, which last for the node's whole run and fetch through its current endpoints.
struct FleetComponents: Sendable {
    let service: FleetService
    let keeper: ImageKeeper
    let pins: ManagedPins

    /// Blocks.
    init(
        _ serving: ServingComponents, over persistent: PersistentComponents, key: NodeKey,
        records: SiteRecords
    ) {
        let (folder, logger) = (
            DataDirectory(serving.configuration.node.dataDirectory), persistent.output.logger("fleet")
        )
        persistent.contentPolicy.connect(Self.prefetcher(serving, persistent))
        pins = ManagedPins(persistent.store, file: folder.managedPins, logger: logger)
        keeper = ImageKeeper(pins: pins, file: folder.keptImages, logger: logger)
        service = FleetService(
            directory: folder.fleet, key: key, records: records, pins: pins,
            Self.environment(serving, persistent),
            logger: logger)
    }

    private static func prefetcher(_ serving: ServingComponents, _ persistent: PersistentComponents)
        -> Prefetcher
    {
        Prefetcher(
            persistent.store,
            fetcher: LocalFetcher(Router(serving.contentRoutes), secret: persistent.commandSecret),
            directory: serving.parser.directory, platforms: serving.configuration.fleet.platforms)
    }

    static func environment(_ serving: ServingComponents, _ persistent: PersistentComponents)
        -> FleetEnvironment
    {
        let (configuration, settings) = (serving.configuration, serving.configuration.fleet)
        let name = configuration.node.shownName ?? persistent.shortKey.filter { $0.isLetter || $0.isNumber }
        let zone = persistent.cluster?.gossip.credentials.zone
        var environment = FleetEnvironment(
            name: name,
            site: SiteIdentity(
                name: settings.site.isEmpty
                    ? FleetEnvironment.defaultSite(zone: zone, node: name) : settings.site,
                labels: settings.labels),
            prefetcher: prefetcher(serving, persistent), access: serving.clients.accessControls.access,
            transport: serving.transport)
        environment.parents = configuration.parents.filter { $0.base.origin != .cluster }
        environment.cluster = persistent.cluster.map { cluster in
            FleetEnvironment.Cluster(gossip: cluster.gossip, network: cluster.network) { part in
                await cluster.holders(of: part.digest.map { .blob($0) } ?? .reference(part.name))
            }
        }
        environment.cluster?.usesParents = configuration.parents.contains { $0.base.origin == .cluster }
        environment.cluster?.isParent = configuration.cluster.isParent
        (environment.trustedKeys, environment.interval) = (settings.trustedKeys, settings.interval)
        (environment.reports, environment.requiresLogin) = (settings.reports, settings.requiresLogin)
        environment.policy = serving.clients.accessControls.policy
        environment.acceptsSettings = settings.acceptsSettings
        environment.settingsDefect = { text in
            do { _ = try DistributedSettings([text]) } catch { return "\(error)" }
            return nil
        }
        return environment
    }

    /// Keeps the images and the vulnerability database of one configuration until the task is cancelled.
    func keep(_ serving: ServingComponents, _ persistent: PersistentComponents) async {
        let (settings, names) = (serving.configuration.keep, serving.parser)
        persistent.contentPolicy.connect(Self.prefetcher(serving, persistent))
        async let database: Void = persistent.contentPolicy.mirror.run(
            serving.configuration.vulndb, parents: serving.configuration.parents,
            transport: serving.transport, pins: pins)
        await keeper.run(
            ImageKeeper.Plan(settings, prefetcher: Self.prefetcher(serving, persistent)) {
                try settings.images(names)
            })
        await database
    }

    /// Adds this node's rollouts and kept images to its status.
    func complete(_ status: inout NodeStatus) async {
        let (rollouts, problems) = (await service.progress, await service.problems)
        if !rollouts.isEmpty || !problems.isEmpty {
            status.site = NodeStatus.Site(name: service.siteName, rollouts: rollouts, problems: problems)
        }
        status.keep = keeper.status.value.map {
            NodeStatus.Keep(inUse: $0.isKnown ? $0.inUse : nil, stored: $0.stored, problem: $0.problem)
        }
    }

    /// Returns what the head office learns about this node.
    static func health(_ report: NodeStatusReport, storeLimit: Int64?) -> NodeReport.Health {
        var (node, health) = (report.node, NodeReport.Health())
        // Failed rollouts are reported on their own.
        node.site?.rollouts = [:]
        (health.version, health.alarms, health.storeLimit) = (node.version, node.alarms.count, storeLimit)
        health.storeBytes = node.notReadyBecause == nil ? node.store.bytes : nil
        health.servedBytes = Int64(report.traffic.bySource.reduce(0) { $0 + $1.bytes })
        health.wanBytes = report.traffic.lineBytes.map(Int64.init)
        health.deltaSavedBytes = report.traffic.layers.map { Int64($0.layerBytes - $0.deltaBytes) }
        health.problem = node.notReadyBecause ?? node.problems.first ?? node.alarms.last
        return health
    }
}
