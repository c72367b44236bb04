import FleetHeadOffice
import FleetPages  // keep
import FleetSite
import FleetSiteJoin
import HeadOfficeChart
import HeadOfficeSetup
import HostingFeature
import NodeConfig
import NodeEnvironment
import NodeRuntime
import Problems
import SiteClients
import StatusReport
import Support
import Synchronization

/// The fleet in a running node: the site's link and rollouts, and the head office.
final class FleetPart: NodePart {
    /// The services that are replaced with each configuration.
    struct JoinServices: Sendable {
        let enrollment: EnrollmentService
        let nodeTokens: NodeTokenService

        init(_ serving: ServingComponents, _ parts: FleetParts) {
            enrollment = EnrollmentService(serving.configuration, over: parts)
            nodeTokens = NodeTokenService(serving.configuration, cluster: parts.persistent.cluster)
        }
    }

    let service: FleetService
    let parts: FleetParts
    private let folder: DataDirectory
    /// A join restarts the node.
    private let isEnrolled: Bool
    private let current: Mutex<JoinServices>

    var joining: JoinServices { current.withLock { $0 } }

    /// Blocks.
    init(_ serving: ServingComponents, sites: InventoryStore, settings: SettingsStore, records: SiteRecords) {
        let persistent = serving.persistent
        let logger = persistent.output.logger("fleet")
        folder = DataDirectory(serving.configuration.node.dataDirectory)
        isEnrolled = serving.configuration.enrollment != nil
        // The head office's settings must arrive on a full disk too.
        if serving.configuration.settingsOwner != nil { DiskReserve.create(in: folder.path) }
        let clients = ClientMonitor(
            directory: folder.fleet, serving.configuration, access: serving.clients.accessControls.access,
            key: "\(persistent.nodeKey.id)", logger: logger)
        parts = FleetParts(persistent: persistent, clients: clients, sites: sites, settings: settings)
        let joining = JoinServices(serving, parts)
        current = Mutex(joining)
        service = FleetService(
            directory: folder.fleet, records: records, FleetEnvironment(serving, parts),
            Self.office(serving, parts, joining), logger: logger)
        persistent.releasedTags.connect(service.site.tagAuthority)
        // The cluster must not keep the service alive, which refers to it.
        persistent.cluster?.neighbors?.onUnknownKey { [weak site = service.site] in site?.reportNow() }
        HeadOfficeReport.watchProblems(logger: logger)
    }

    private static func office(_ serving: ServingComponents, _ parts: FleetParts, _ joining: JoinServices)
        -> HeadOffice
    {
        HeadOffice(
            serving.configuration, inventory: parts.sites, enrollment: joining.enrollment,
            hosting: HostedStore.of(parts.persistent).service)
    }

    var site: (any SiteState)? { self }

    func prepareToServe() async { await service.site.restoreTags() }

    func handle(_ event: NodeEvent) {
        switch event {
        case .serving(let serving):
            let joining = JoinServices(serving, parts)
            current.withLock { $0 = joining }
            parts.clients.configure(serving.configuration, access: serving.clients.accessControls.access)
            service.configure(FleetEnvironment(serving, parts), Self.office(serving, parts, joining))
        case .listening(let server):
            parts.clients.setListeners(server.addresses)
            guard isEnrolled else { return }
            parts.persistent.output.logger("node").problems.watch(.site("rejected certificate")) {
                [rejections = server.rejections] in
                rejections.problem.map { [$0] } ?? []
            }
        case .listenerChanged: parts.clients.recheck()
        case .contactChanged: parts.linkChannel.send(.reportRequested)
        case .parentUnverified: parts.linkChannel.send(.verificationFailed)
        }
    }

    func prepare(_ next: ServingComponents) async { await Self.admit(parts.sites, to: next) }

    /// Lets the access rules accept the sites' logins, and replaces the secrets of earlier invitations with hashes.
    static func admit(_ sites: InventoryStore, to serving: ServingComponents) async {
        serving.clients.accessControls.access.connect(sites: sites)
        let tokens = NodeTokenService(serving.configuration, cluster: serving.persistent.cluster)
        await tokens.hashStoredSecrets(logger: serving.persistent.output.logger("fleet"))
    }

    func run(in node: RunningNode) async {
        let reloader = node.reloader
        async let clients: Void = parts.clients.run()
        async let removals: Void = parts.removals.run(
            logger: parts.persistent.output.logger("node"), configuration: { node.components.configuration },
            manifestCount: { [monitor = parts.clients] in monitor.manifestCount },
            reload: { _ = try await reloader.reload() })
        await service.run(link: NodeLink(parts: node.components, reloader: reloader, fleet: parts)) { layer in
            try await reloader.changeLayers { $0.rollouts = layer }
        }
        _ = await (clients, removals)
    }

    var restartTriggers: [RestartWatcher.Trigger] {
        let settings: RestartWatcher.Trigger = { [settings = parts.settings] in
            await settings.waitForRestartRequest() ? .settingsChanged : nil
        }
        guard parts.persistent.cluster == nil, !parts.persistent.hasClusterError else { return [settings] }
        let watcher = HeadOfficeWatcher(folder)
        return [settings, { await watcher.waitForCluster() ? .clusterChanged(nil) : nil }]
    }

    func addStatus(to status: inout NodeStatus) async {
        if let check = await HeadOfficeReport.check() { status.checks = (status.checks ?? []) + [check] }
        let rollouts = service.site.progress
        let failedPulls = parts.clients.failedPulls
        let recovery = service.recoveryNotice
        guard !rollouts.isEmpty || failedPulls?.isEmpty == false || recovery != nil else { return }
        var site = NodeStatus.Site(name: service.site.name, rollouts: rollouts, problems: [])
        site.failedPulls = failedPulls
        site.recovery = recovery
        status.siteProgress = site
    }
}

extension FleetPart: SiteState {
    var parentOutages: [String: String?] { service.site.parentOutages }
    var hasOutage: Bool { service.site.hasOutage }
    var rolloutRegistries: Set<String> {
        parts.clients.neededRegistries.union(service.site.followedRegistries)
    }

    func addProblems(from snapshot: ProblemRegistry.Snapshot, to status: inout NodeStatus) {
        status.setSiteProblems(from: snapshot, siteName: service.site.name)
    }
}
