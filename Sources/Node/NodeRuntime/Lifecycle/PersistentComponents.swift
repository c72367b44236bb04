import Access
import Bandwidth
import ChunkStore
import ClientAdmission
import ClientConfig
import ClientJoin
import ContentPolicy
import DeltaTransfer
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeLogging
import PeerExchange
import Prefetch
import ProxyFront
import PullThrough
import StatusReport
import StatusUI
import Vulnerabilities
import Workloads
import ZoneCopies

/// The components that last for the node's whole run, across configuration reloads.
package struct PersistentComponents: Sendable {
    package let coordinator: FetchCoordinator
    package let metrics: Metrics
    package let audit: any AuditLog
    package let cluster: ClusterRuntime?
    /// Whether the node is a member that could not join its cluster.
    package let hasClusterError: Bool
    package let bandwidth: BandwidthLimiter
    package let nodeKey: NodeKey
    /// The secret with which the node's own commands authenticate.
    let commandSecret: String
    let logins: SessionTokenIssuer
    package let output: LogOutput
    /// Recent failures to serve clients.
    package let failures = ServingFailures()
    let containerdLogins = ContainerdLogins()
    package let events = NodeEvents()
    package let releasedTags = TagAuthoritySlot()
    package let preloads = PreloadRegistry()
    let pullCheck = PullCheck()
    package let diagnostics = NodeDiagnostics()
    /// Nil in a program without hosting.
    package let host: (any ContentHost)?
    package let deltas: DeltaService
    package let history: TrafficHistory
    package let cached: ContentOverviewCache
    package let names: NameLearner
    package let contentPolicy: ContentPolicy
    package let pins: ManagedPins
    package let keeper: ImageKeeper
    /// Nil unless this is a client node.
    package let siteNodes: SiteNodes?
    package let clientAuthority: ClientNodeAuthority
    let completer: ImageCompleter
    /// Nil on a client node, whose store is no part of its site.
    let survey: SiteSurvey?

    package var store: ChunkStore { coordinator.store }
    var sharedNames: SharedNames { .all(hosted: host?.sharedNames) }
    /// The prefix of the node's key, by which other nodes identify it.
    package var shortKey: String { nodeKey.id.short }

    /// - Throws: `CommandFailure` with the remedy.
    init(_ start: NodeStart, store: ChunkStore, audit: any AuditLog) async throws {
        let configuration = start.configuration
        let folder = DataDirectory(configuration.node.dataDirectory)
        let output = start.output
        self.output = output
        self.audit = audit
        cluster = start.cluster
        hasClusterError = start.hasClusterError
        bandwidth = start.bandwidth
        nodeKey = start.key
        commandSecret = start.commandSecret
        logins = start.logins
        metrics = Metrics(bandwidth: bandwidth)
        let peers = cluster.map { NetworkPeerClient($0.network) }
        let meter = cluster?.network.meter ?? SourceMeter(bandwidth: bandwidth)
        meter.configure(isMetered: configuration.bandwidth.isMetered)
        deltas = DeltaService(
            directory: folder.deltas, settings: configuration.deltaSettings, limits: .ofThisMachine,
            store: store, peers: peers, metrics: metrics.deltas, logger: output.logger("deltas"),
            bandwidth: bandwidth, meter: meter)
        coordinator = FetchCoordinator(
            store: store, metrics: metrics.content, audit: audit, peers: peers, deltas: deltas, meter: meter,
            logger: output.logger("delivery"))
        let host = try await Features.openHost(
            HostEnvironment(
                configuration: configuration, coordinator: coordinator, audit: audit, node: nodeKey.id,
                deltas: deltas, cluster: cluster, logger: { output.logger($0) }))
        self.host = host
        names = await NameLearner.open(
            configuration, key: nodeKey.id, cluster: cluster, logger: output.logger("names")
        ) { pattern in
            host?.hasModule { pattern.pattern.matches($0) } ?? false
        }
        host?.observeModules { [weak names] in names?.noteModuleChange() }
        siteNodes = SiteNodes(configuration, link: bandwidth.link)
        survey =
            siteNodes != nil
            ? nil
            : SiteSurvey(
                coordinator: coordinator, metrics: metrics, name: configuration.node.shownName ?? "this node",
                platform: .ofThisMachine, historyFile: folder.nameHistory, logger: output.logger("store"))
        history =
            (try? await DataDirectory.threads.get().run { TrafficHistory(path: folder.history) })
            ?? TrafficHistory(path: nil)
        cached = ContentOverviewCache(store)
        contentPolicy = ContentPolicy(
            mirror: DatabaseMirror(store, logger: output.logger("vulndb")),
            firstSeen: FirstSeenLog(path: folder.firstSeen, logger: output.logger("policy")), audit: audit,
            logger: output.logger("policy"))
        let logger = output.logger("fleet")
        let pins = try await FileBytes.onThread {
            ManagedPins(store, file: folder.managedPins, logger: logger) { names, owner in
                try await host?.setUses(names, by: owner)
            }
        }
        self.pins = pins
        keeper = try await FileBytes.onThread {
            ImageKeeper(pins: pins, file: folder.keptImages, pauseImage: .unknown, logger: logger)
        }
        clientAuthority = ClientNodeAuthority(
            key: nodeKey, cluster: cluster, logger: output.logger("clients"))
        completer = ImageCompleter(
            store: store, platform: .ofThisMachine, path: folder.pendingCompletions,
            logger: output.logger("registry"))
    }
}

/// What a starting node has before it opens its store.
package struct NodeStart: Sendable {
    package let configuration: NodeConfiguration
    package let secrets: NodeSecrets
    package let key: NodeKey
    package let bandwidth: BandwidthLimiter
    package let cluster: ClusterRuntime?
    package let hasClusterError: Bool
    package let output: LogOutput
    let logins: SessionTokenIssuer
    let commandSecret = RunFile.newToken()
}
