import Bandwidth
import ClientConfig
import DeltaTransfer
import FleetHeadOffice
import FleetModel
import FleetSite
import FleetSiteJoin
import Gossip
import HTTPFront
import NodeCluster
import NodeRuntime
import NodeTrust
import Prefetch
import PullThrough
import SiteClients
import Support
import Workloads

/// Gives the fleet the components that last for the node's whole run.
struct FleetParts: FleetNode {
    let persistent: PersistentComponents
    let clients: ClientMonitor
    let sites: InventoryStore
    let settings: SettingsStore
    let removals = RemovalWatcher()
    let linkChannel = LinkChannel()
    let clock = FleetClock()

    var key: NodeKey { persistent.nodeKey }
    var keeper: ImageKeeper { persistent.keeper }
    var pins: ManagedPins { persistent.pins }

    var cluster: (any FleetCluster)? { persistent.cluster }
    var inventory: any InventorySource { sites }
    var deltas: DeltaService { persistent.deltas }
    var link: LinkBytes { persistent.bandwidth.link }
    var clientListener: String? { persistent.clientAuthority.ownAddress }
    var clientProfileChanges: Watched<Int> { persistent.clientAuthority.changes }

    func clientProfile(for request: Request) async throws -> ClientProfile {
        try await persistent.clientAuthority.profile(for: request)
    }

    func hasRemoved(clientNode: NodeID) -> Bool { persistent.clientAuthority.isRemoved(clientNode) }

    func diagnose(_ query: DiagnosticQuery) async -> DiagnosticAnswer {
        await persistent.diagnostics.answer(query)
    }
}

extension ClientMonitor: ClientSetupObserver {}

extension RemovalWatcher: RemovalObserver {}

extension ClusterRuntime: FleetCluster {
    package func holders(of part: Prefetcher.Part) async -> [NodeID] {
        await holders(of: part.digest.map { .blob($0) } ?? .reference(part.name))
    }

    package func recheckNeighbors() { neighbors?.recheck() }

    package func savedRevocations() async -> RevocationList? {
        try? await FileBytes.onThread { [files] in try files.readRevocations() }
    }
}
