import Access
import ChunkStore
import ContainerdConfig
import DeltaTransfer
import FleetHeadOffice
import FleetModel
import FleetSite
import FleetSiteJoin
import Gossip
import HTTPFront
import HostedLog
import Hosting
import Logging
import NodeCluster
import NodeConfig
import NodeEnvironment
import OCI
import Prefetch
import PullThrough
import Replication
import Routing
import StatusReport
import Support
import Synchronization
import Warming
import Workloads

/// Rollouts and `[keep]`, which last for the node's whole run and fetch through its current endpoints.
struct FleetComponents: Sendable {
    let service: FleetService
    let keeper: ImageKeeper
    let pins: ManagedPins
    let node: NodeID
    private let profiles: ProfileUpdater
    private let enrollmentProblem: String?

    /// Blocks.
    init(
        _ serving: ServingComponents, over persistent: PersistentComponents, key: NodeKey,
        records: SiteRecords
    ) {
        let (folder, logger) = (
            DataDirectory(serving.configuration.node.dataDirectory), persistent.output.logger("fleet")
        )
        persistent.contentPolicy.connect(Self.prefetcher(serving, persistent))
        pins = ManagedPins(persistent.store, file: folder.managedPins, logger: logger) {
            [content = persistent.hosting.content] names, owner in
            if let node = content.tables.node { try await content.setUses(names, by: "\(owner)", on: node) }
        }
        (node, profiles) = (key.id, persistent.profiles)
        enrollmentProblem = serving.configuration.enrollmentFailure?.description
        let containerd = ContainerdReport.current
        let pauseImage =
            containerd?.sandboxImage.map(KeepPlan.PauseImage.named)
            ?? (containerd?.problems.isEmpty == true ? .runtimeDefault : .unknown)
        keeper = ImageKeeper(pins: pins, file: folder.keptImages, pauseImage: pauseImage, logger: logger)
        service = FleetService(
            directory: folder.fleet, key: key, records: records, pins: pins,
            Self.environment(serving, persistent, keeper),
            logger: logger)
        serving.enrollment.connect { [service] in service.headOfficeURLs }
        serving.clients.accessControls.verifiedCredentials.store?.connect { [keeper] in await keeper.keeps($0)
        }
    }

    /// Applies a new configuration.
    func configure(_ serving: ServingComponents, _ persistent: PersistentComponents) {
        serving.enrollment.connect { [service] in service.headOfficeURLs }
        service.configure(Self.environment(serving, persistent, keeper))
    }

    private static func prefetcher(_ serving: ServingComponents, _ persistent: PersistentComponents)
        -> Prefetcher
    {
        Prefetcher(
            persistent.store,
            content: serving.content,
            directory: serving.parser.directory, platforms: serving.configuration.fleet.platforms)
    }

    static func environment(
        _ serving: ServingComponents, _ persistent: PersistentComponents, _ keeper: ImageKeeper
    )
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
        let files = ClusterDirectory(DataDirectory(configuration.node.dataDirectory))
        environment.cluster?.revocations = { try? await FileBytes.onThread { try files.readRevocations() } }
        environment.cluster?.isParent = configuration.cluster.isParent
        (environment.trustedKeys, environment.interval) = (settings.trustedKeys, settings.interval)
        (environment.reports, environment.requiresLogin) = (settings.reports, settings.requiresLogin)
        if configuration.siteProfile != nil || configuration.enrollmentFailure != nil {
            environment.siteKeys = Set(configuration.siteProfile?.site.nodes.map(\.key) ?? [])
        }
        environment.policy = serving.clients.accessControls.policy
        environment.acceptsSettings = settings.acceptsSettings
        environment.settingsDefect = { text in
            do { _ = try DistributedSettings([text]) } catch { return "\(error)" }
            return nil
        }
        environment.hostedRepositories = { [content = persistent.hosting.content] in
            content.hosted.read { $0.uses.groups.filter { $0.registry != nil } }.compactMap(\.repository)
        }
        if configuration.inherited.isComplete {
            // A registry that is listed only for its credentials is not hosted.
            let candidates = configuration.inherited.registries.filter {
                $0 != NameTable.Registry(host: $0.host) || $0.host.isShort
                    || configuration.inherited.defaultRegistry == .registry($0.host)
            }
            environment.parentRegistries = Set(
                candidates.map(\.host).filter { $0 != .dockerHub }.map(\.text))
        }
        environment.inventory = { [sites = persistent.sites] in sites.directory }
        environment.deltaSize = { [deltas = persistent.deltas] in
            try? await deltas.prepare($0, of: $1, in: $2, includesPrivate: true, destination: $3)?.get()
                .object.size
        }
        environment.precomputeDelta = { [deltas = persistent.deltas] in
            await deltas.precompute($0, of: $1, in: $2, destination: $3)
        }
        environment.isWorthDelta = { [deltas = persistent.deltas] in deltas.isWorthDelta($0) }
        environment.temporaryBytes = { [deltas = persistent.deltas] parts in
            await deltas.temporaryBytes(
                for: parts.filter { !$0.isStored }.compactMap { part in
                    part.digest.map { (name: part.name, digest: $0, size: part.size) }
                })
        }
        environment.wholeLayerReason = { [deltas = persistent.deltas] in
            await deltas.takeWholeLayerReason(of: $0.name)?.label
        }
        environment.siteReported = { [deltas = persistent.deltas] in deltas.expectRequests() }
        environment.checkIn = { [sites = serving.enrollment] in await sites.checkIn($0, address: $1) }
        if let profile = configuration.siteProfile {
            (environment.timeZone, environment.profileHash) = (profile.site.timeZone, profile.hash)
            environment.profileOffered = { [profiles = persistent.profiles] in profiles.offer($0) }
            environment.clusterAddress = { [cluster = persistent.cluster] in cluster?.advertisedAddress }
        }
        environment.wanBytes = { [metrics = persistent.metrics] in Int64(metrics.received.overWAN) }
        environment.configureReplication(of: persistent.sites, serving)
        environment.keptNames = { keeper.namesInUse.value }
        environment.protect = { [hosting = persistent.hosting] patterns, denied, signed in
            try await hosting.content.setUses(
                Set(patterns.map { "oci/" + $0 }), by: "a rollout or \(ImageKeeper.owner)",
                on: HostingNode(signed.node, name: signed.report.site.name), except: denied)
            try await hosting.retention.unreportedSites.remove("\(signed.node)")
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
        async let sharing: Void = sharePins(
            persistent.hosting.content, logger: persistent.output.logger("hosting"))
        let logger = persistent.output.logger("keep")
        let secrets = PullSecrets(settings)
        var prefetcher = Self.prefetcher(serving, persistent)
        prefetcher.content = serving.content(for: keeper, secrets: secrets)
        // The files are read at every interval.
        let logged = Mutex(Set<String>())
        await keeper.run(settings, prefetcher: prefetcher, pullSecrets: secrets) {
            try settings.images(names) { warning in
                if logged.withLock({ $0.insert(warning).inserted }) {
                    logger.warning("keep.images: \(warning)")
                }
            }
        }
        await database
        await sharing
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
    func complete(_ status: inout NodeStatus, joinProblems: [String]) async {
        let (rollouts, problems) = (
            await service.progress,
            await service.problems + joinProblems
                + [enrollmentProblem, profiles.problem.value].compactMap(\.self)
        )
        if !rollouts.isEmpty || !problems.isEmpty {
            let lostDeltas = rollouts.sorted { $0.key < $1.key }.flatMap { name, progress in
                (progress.wholeLayers ?? []).compactMap { $0.problem(in: name) }
            }
            status.site = NodeStatus.Site(
                name: service.siteName, rollouts: rollouts, problems: problems + lostDeltas)
        }
        status.keep = keeper.status.value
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
