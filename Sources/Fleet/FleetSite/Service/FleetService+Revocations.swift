import FleetModel
import Gossip
import Logging
import Support

extension FleetService {
    /// Drops the reports and protections of revoked keys until the task is cancelled.
    func dropRevokedNodes() async {
        var checked: [Int] = []
        await PeriodicTask.run(every: .seconds(1)) {
            let current = environment.value
            guard !table.value.rows.isEmpty else { return }
            if let cluster = current.cluster, cluster.gossip.revocationNumber > revocations.value?.number ?? 0
            {
                let list = await cluster.revocations()
                revocations.update { $0 = list }
            }
            let (inventory, members) = (current.inventory(), revocations.value?.keys ?? [])
            let counts = [inventory.revokedKeys.count, members.count, table.value.rows.count]
            guard counts != checked else { return }
            do {
                for signed in table.value.obsoleteReports(inventory: inventory, revokedMembers: Set(members))
                {
                    try await current.protect([], [], signed)
                    table.update { $0.remove(signed.node) }
                }
                checked = counts[2] == table.value.rows.count ? counts : []
            } catch {
                logger.error("failed to release the images of a revoked node; retrying in a minute: \(error)")
                try? await Task.sleep(for: .seconds(60))
            }
        }
    }
}
