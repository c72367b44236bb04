import FleetModel
import FleetSite
import Gossip
import Logging
import Support

extension FleetService {
    /// Drops the reports and protections of revoked keys until the task is cancelled.
    func dropRevokedNodes() async {
        var checked: [Int] = []
        await PeriodicTask.run(clock: clock.monotonic) {
            let current = environment
            guard !table.value.rows.isEmpty else { return .seconds(1) }
            if let cluster = current.node.cluster,
                cluster.gossip.revocationNumber > revocations.value?.number ?? 0
            {
                let list = await cluster.savedRevocations()
                revocations.update { $0 = list }
            }
            let (inventory, members) = (current.inventory, revocations.value?.keys ?? [])
            let counts = [inventory.revokedKeys.count, members.count, table.value.rows.count]
            guard counts != checked else { return .seconds(1) }
            do {
                for signed in table.value.obsoleteReports(inventory: inventory, revokedMembers: Set(members))
                {
                    try await office.value.protect([], except: [], for: signed)
                    table.update { $0.remove(signed.node) }
                }
                checked = counts[2] == table.value.rows.count ? counts : []
                return .seconds(1)
            } catch {
                logger.error("failed to release the images of a revoked node; retrying in a minute: \(error)")
                return .seconds(60)
            }
        }
    }
}
