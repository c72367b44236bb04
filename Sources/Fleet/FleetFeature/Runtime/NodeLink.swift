import ClientJoin
import FleetModel
import FleetPlan
import FleetSite
import FleetSiteJoin
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeLogging
import NodeRuntime
import NodeTrust
import Problems
import StatusReport
import Support
import Upstream

/// Performs the operations of the link with the components of the running node.
struct NodeLink: LinkHost {
    let parts: NodeComponents
    let reloader: ConfigurationReloader
    let fleet: FleetParts

    private var persistent: PersistentComponents { parts.persistent }

    // MARK: health

    var problemChanges: Watched<Int> { persistent.output.problems.changes }

    func measureHealth() async -> NodeReport.Health {
        let report = NodeStatusReport(node: await parts.status.summary(), metrics: parts.metrics)
        return .measured(by: report, storeLimit: try? await persistent.store.sizeLimit())
    }

    // MARK: names

    func viewNames() -> ParentNamesView {
        var view = ParentNamesView()
        view.parents = parts.names.parents.map {
            ParentNamesView.Parent(
                $0.parent, isComplete: $0.isComplete, isCurrent: $0.isCurrent, lastFetch: $0.lastFetch)
        }
        view.isBusy = parts.names.takeActivity()
        view.haveMembersChanged = parts.names.takeMemberChange()
        return view
    }

    func fetchNames(of parent: Upstream, isAnnounced: Bool) async {
        await parts.names.fetchTable(of: parent, isAnnounced: isAnnounced)
    }

    // MARK: profile

    var isNotifiedOfRemoval: Bool { fleet.removals.isNotified }

    func perform(_ operation: ProfileOperation) async throws -> ProfileResult {
        let download = ProfileDownload(
            link: persistent.bandwidth.link, removals: fleet.removals, siteNodes: persistent.siteNodes)
        switch operation {
        case .download:
            return try await download.run(for: parts.configuration, isOffered: true)
        case .downloadWithoutProxy:
            return try await download.runWithoutProxy(for: parts.configuration)
        case .checkAuthority:
            return try await download.run(for: parts.configuration, isOffered: false)
        case .apply:
            _ = try await reloader.reload()
            try await StateFile.onThread { try parts.configuration.installSiteFiles() }
            return .applied
        }
    }

    func adopt(_ profile: NeighborState.Profile) async throws {
        try await StateFile.onThread { try parts.configuration.saveProfile(ofNeighbor: profile) }
        _ = try await reloader.reload()
    }

    func checkCertificate() async -> Problem? {
        try? await StateFile.onThread { parts.configuration.uncertifiedAddressProblem }
    }

    // MARK: settings

    var settings: (plan: SettingsPlan, written: SavedSettings) {
        (fleet.settings.plan, fleet.settings.written)
    }

    func keep(_ plan: SettingsPlan) { fleet.settings.keep(plan) }

    func restart() { fleet.settings.requestRestart() }

    func perform(_ operation: SettingsOperation) async throws -> SettingsResult {
        switch operation {
        case .save(let saved):
            try await StateFile.onThread { try fleet.settings.write(saved) }
            return .succeeded
        case .probe(let layers, let timeout):
            let candidate = parts.configuration.applying(profile: layers)
            try await SettingsProbe.run(candidate, within: timeout, link: persistent.bandwidth.link)
            return .succeeded
        case .apply(let layers):
            return try await apply(layers)
        }
    }

    /// Applies settings unless they need a restart. Later requests use new connections.
    private func apply(_ layers: [SettingsLayer]) async throws -> SettingsResult {
        let active = parts.configuration
        guard layers != active.distributed.layers.profile else { return .succeeded }
        let candidate = active.applying(profile: layers)
        // Comparing with `active` itself would also find the node's own changes that wait for a restart.
        let (_, changes) = candidate.reloaded(from: active.applying(active.distributed.layers))
        guard changes.needRestart.isEmpty else {
            // A file of the node's own that has become invalid would keep it from starting with any settings.
            _ = try await StateFile.onThread { try NodeSecrets.read(for: candidate) }
            try ProcessRestart.check()
            return .needsRestart(keys: changes.needRestart)
        }
        try await reloader.changeLayers { $0.profile = layers }
        return .succeeded
    }
}
