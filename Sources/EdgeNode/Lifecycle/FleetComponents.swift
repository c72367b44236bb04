import ContainerdConfig
import FleetHeadOffice
import FleetModel
import FleetPack
import FleetSite
import FleetSiteJoin
import Gossip
import Hosting
import Logging
import MachineClients
import NodeCluster
import NodeConfig
import NodeEnvironment
import Prefetch
import Problems
import PullThrough
import Replication
import SiteClients
import StatusReport
import Support
import Synchronization
import Warming
import Workloads

/// Rollouts and `[keep]`, which last for the node's whole run and fetch through its current endpoints.
struct FleetComponents: Sendable {
    let service: FleetService
    private let parts: FleetParts

    /// Blocks.
    init(
        _ serving: ServingComponents, over persistent: PersistentComponents, key: NodeKey,
        records: SiteRecords
    ) {
        let folder = DataDirectory(serving.configuration.node.dataDirectory)
        let logger = persistent.output.logger("fleet")
        // The head office's settings must arrive on a full disk too.
        if serving.configuration.settingsOwner != nil { DiskReserve.create(in: folder.path) }
        persistent.contentPolicy.connect(Self.prefetcher(serving, persistent))
        let pins = ManagedPins(persistent.store, file: folder.managedPins, logger: logger) {
            [content = persistent.hosting.content] names, owner in
            try await content.setUses(names, by: owner)
        }
        Self.reportEnrollment(of: serving.configuration, persistent)
        let keeper = ImageKeeper(pins: pins, file: folder.keptImages, pauseImage: .unknown, logger: logger)
        let clients = ClientMonitor(
            directory: folder.fleet, serving.configuration, access: serving.clients.accessControls.access,
            key: "\(key.id)", logger: logger)
        parts = FleetParts(key: key, keeper: keeper, pins: pins, clients: clients, persistent: persistent)
        service = FleetService(
            directory: folder.fleet, records: records, Self.environment(serving, parts),
            Self.office(serving, persistent), logger: logger)
        persistent.releasedTags.connect(service.site.tagAuthority)
        // The cluster must not keep the service alive, which refers to it.
        persistent.cluster?.neighbors?.onUnknownKey { [weak site = service.site] in site?.reportNow() }
        serving.clients.accessControls.verifiedCredentials.store?.connect { await keeper.keeps($0) }
    }

    var keeper: ImageKeeper { parts.keeper }
    var pins: ManagedPins { parts.pins }
    var clients: ClientMonitor { parts.clients }
    var node: NodeID { parts.key.id }

    /// Applies a new configuration.
    func configure(_ serving: ServingComponents, _ persistent: PersistentComponents) {
        clients.configure(serving.configuration, access: serving.clients.accessControls.access)
        service.configure(Self.environment(serving, parts), Self.office(serving, persistent))
        Self.reportEnrollment(of: serving.configuration, persistent)
    }

    private static func reportEnrollment(
        of configuration: NodeConfiguration, _ persistent: PersistentComponents
    ) {
        persistent.output.logger("node").problems.set(configuration.siteProblems, for: .site("enrollment"))
    }

    private static func prefetcher(_ serving: ServingComponents, _ persistent: PersistentComponents)
        -> Prefetcher
    {
        Prefetcher(
            persistent.store,
            content: serving.content,
            directory: serving.parser.directory, platforms: serving.configuration.fleet.platforms)
    }

    private static func environment(_ serving: ServingComponents, _ parts: FleetParts) -> FleetEnvironment {
        let controls = serving.clients.accessControls
        let name =
            serving.configuration.node.shownName
            ?? parts.persistent.shortKey.filter { $0.isLetter || $0.isNumber }
        var environment = FleetEnvironment(
            serving.configuration, name: name, node: parts, prefetcher: prefetcher(serving, parts.persistent),
            access: controls.access, policy: controls.policy, transport: serving.transport
        ) { [modules = serving.modules] parent in
            PackLink(parent: parent, pool: modules.sources.pool, preloads: parts.persistent.preloads) {
                modules.upstreams(for: $0).first
            }
        }
        environment.publishClientSettings = { [configuration = serving.configuration] in
            await SetupPublisher.publishNow(configuration)
        }
        environment.hasUnreachableUpstream = {
            [upstreams = serving.upstreams, cluster = parts.persistent.cluster] in
            upstreams.hasOutage(parentOutages: $0, cluster: cluster)
        }
        if let nodes = parts.persistent.siteNodes {
            environment.siteContact = {
                nodes.status == .removed ? .removed : nodes.isDown ? .down : .answers
            }
            environment.searchSite = { await nodes.prepareRequest() }
        }
        return environment
    }

    private static func office(_ serving: ServingComponents, _ persistent: PersistentComponents) -> HeadOffice
    {
        HeadOffice(
            serving.configuration, inventory: persistent.sites, enrollment: serving.enrollment,
            hosting: persistent.hosting)
    }

    /// Keeps the images and the vulnerability database of one configuration until the task is cancelled.
    func keep(_ serving: ServingComponents, _ persistent: PersistentComponents) async {
        let (settings, names) = (serving.configuration.keep, serving.parser)
        persistent.contentPolicy.connect(Self.prefetcher(serving, persistent))
        async let database: Void = persistent.contentPolicy.mirror.run(
            serving.configuration.vulndb, parents: serving.configuration.parents,
            transport: serving.transport, pins: pins)
        async let sharing: Void = sharePins(
            persistent.hosting.content, logger: persistent.output.logger("hosting"))
        let logger = persistent.output.logger("keep")
        async let logins: Void? = LoginsFile.current?.follow(persistent.containerdLogins, logger: logger) {
            await keeper.credentialsChanged()
        }
        let secrets = PullSecrets(settings)
        var prefetcher = Self.prefetcher(serving, persistent)
        prefetcher.content = serving.content(for: keeper, secrets: secrets)
        // The files are read at every interval.
        let logged = Mutex(Set<String>())
        await keeper.waitForContainerd(logger: logger)
        await keeper.run(settings, prefetcher: prefetcher, pullSecrets: secrets) {
            [content = prefetcher.content] in
            try await settings.images(names, content: content) { warning in
                if logged.withLock({ $0.insert(warning).inserted }) {
                    logger.warning("keep.images: \(warning)")
                }
            }
        }
        await database
        await sharing
        await logins
    }

    /// Keeps the operator's pins in the store and in the hosted log in line until the task is cancelled. Only the store
    /// has those from an earlier release or its backup, and only the log knows that another node removed one.
    private func sharePins(_ content: ReplicatedContent, logger: Logger) async {
        guard !content.tables.isEmpty else { return }
        await content.replicator.waitUntilReady()
        var (seen, due) = (0, ContinuousClock.now)
        await PeriodicTask.run(every: .seconds(1)) {
            let changes = content.hosted.read { $0.protections.pinChanges }
            guard changes != seen || due <= .now else { return }
            (seen, due) = (changes, .now + .seconds(60))
            do { try await pins.removeOperatorPins { try await content.adopt(pins: $0) } } catch {
                if !Task.isCancelled {
                    logger.error("failed to share this node's pins with other nodes: \(error)")
                }
            }
        }
    }

    /// Adds this node's rollouts and kept images to its status.
    func complete(_ status: inout NodeStatus) {
        let rollouts = service.site.progress
        let (failedPulls, recovery) = (clients.failedPulls, service.recoveryNotice)
        if !rollouts.isEmpty || failedPulls?.isEmpty == false || recovery != nil {
            status.site = NodeStatus.Site(name: service.site.name, rollouts: rollouts, problems: [])
            status.site?.failedPulls = failedPulls
            status.site?.recovery = recovery
        }
        status.keep = keeper.status.value
        if service.site.environment.value.isClientNode { status.isClientNode = true }
    }

    /// Returns what the head office learns about this node.
    static func health(_ report: NodeStatusReport, storeLimit: Int64?) -> NodeReport.Health {
        let node = report.node
        var health = NodeReport.Health()
        health.version = node.version
        health.setProblems(
            node.activeProblems ?? [], alarms: node.alarmDetails ?? [], lastAlarm: node.alarms.last)
        health.storeLimit = storeLimit
        health.storeBytes = node.notReadyBecause == nil ? node.store.bytes : nil
        health.servedBytes = Int64(report.traffic.servedBytes)
        health.bytesToOtherZones = report.traffic.bytesToOtherZones.map(Int64.init)
        health.wanBytes = report.traffic.lineBytes.map(Int64.init)
        health.linkBytes = report.traffic.linkBytes.map(Int64.init)
        health.uptimeSeconds = node.uptimeSeconds
        health.deltaSavedBytes = report.traffic.layers.map { Int64($0.layerBytes - $0.deltaBytes) }
        health.failedPulls = node.site?.failedPulls
        return health
    }
}
