import FleetHeadOffice
import FoundationEssentials
import HeadOfficeChart
import NodeCommands
import NodeConfig
import NodeEnvironment
import NodeRuntime
import Support

/// The sidecar of a head office's pod. Its first report makes the pod ready.
struct HeadOfficeSync {
    private let configuration: NodeConfiguration
    private let paths: HeadOfficePodOptions
    private let file: StateFile
    private var reconciler: SiteReconciler
    private var appliedTokens: [[UInt8]?]?
    private var appliedSites: [HeadOfficeValues.Site] = []
    private var report: HeadOfficeReport?
    private var logged: [String] = []

    init(_ configuration: NodeConfiguration, paths: HeadOfficePodOptions, report: StateFile) {
        self.configuration = configuration
        self.paths = paths
        file = report
        reconciler = SiteReconciler(
            DataDirectory(configuration.node.dataDirectory), secretDirectory: paths.secretDir,
            log: { Terminal.printError($0) }, send: { try await configuration.runningNode().sites($0) })
    }

    mutating func pass() async {
        // The node's own probes report that it is down.
        guard let node = try? configuration.nodeIfRunning(), (try? await node.get("/healthz")) != nil else {
            return
        }
        var next = report ?? HeadOfficeReport()
        do {
            let values = try HeadOfficeValues(file: paths.values)
            if values.replicas > 1, try await !hasCaughtUp(node, sites: values.sites) {
                return warn(["this volume is new, so the pod is not ready until it reaches the other one"])
            }
            next = try await reconciler.apply(values.sites)
            appliedSites = values.sites
        } catch {
            next.noteFailure("\(error)")
        }
        do { try await applyTokens() } catch {
            next.noteFailureOfTokens("\(error)")
        }
        do {
            if next != report { try await file.save(json: next) }
            report = next
            warn(next.warnings)
        } catch {
            warn(next.warnings + ["\(error)"])
        }
    }

    /// Keeps a pod with an empty inventory from refusing the sites that the other pod knows, and from adding them again.
    private func hasCaughtUp(_ node: NodeClient, sites: [HeadOfficeValues.Site]) async throws -> Bool {
        guard reconciler.isNew || appliedSites.isEmpty && !sites.isEmpty else { return true }
        if reconciler.isNew {
            // Gossip alone does not show that the inventory can be transferred.
            let peers = (try? await node.call(AdminProtocol.probePeers, .init())) ?? []
            let isConnected = peers.contains { $0.there.stream != nil && $0.back?.stream != nil }
            guard isConnected else { return false }
        }
        // Nodes take turns only once they have an inventory, so the first pod adds the first site.
        let delay = Duration.seconds(configuration.node.name.hasSuffix("-0") ? 10 : 25)
        try await PeriodicTask.poll(every: .seconds(1), within: delay) {
            (try? await node.sites(nil))?.sites.isEmpty == false
        }
        return true
    }

    private mutating func applyTokens() async throws {
        let tokens = [paths.tokenFiles.ci, paths.tokenFiles.admin].map { try? TextFile($0).bytes }
        guard tokens != appliedTokens else { return }
        try await paths.setUp()
        appliedTokens = tokens
    }

    private mutating func warn(_ warnings: [String]) {
        for warning in warnings where !logged.contains(warning) { Terminal.printError("warning: \(warning)") }
        logged = warnings
    }
}

extension NodeClient {
    /// Changes the site list, or lists it if `change` is nil.
    func sites(_ change: SiteChange?) async throws -> SiteListing {
        guard let change else { return try await call(SiteRoutes.list, nil) }
        return try await call(SiteRoutes.change, change)
    }
}
