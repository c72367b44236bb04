import FleetPlan
import SiteClients

extension FleetEnvironment {
    /// Has the clients' pulls attributed to a rollout's active revision, or to none.
    /// - Parameter isNew: false at the node's start, when clients may have pulled the revision unobserved.
    func watchPulls(of rollout: String, _ installed: InstalledRollout?, isNew: Bool) async {
        guard let installed else { return node.clients.stopWatching(rollout) }
        await node.clients.watch(
            installed.active.content, after: installed.previous?.content, of: rollout, isNew: isNew,
            prefetcher)
    }
}
