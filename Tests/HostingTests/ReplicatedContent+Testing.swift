@testable import Replication

extension ReplicatedContent {
    /// Does one round of everything that `run` does for replication, without delays.
    func replicateNow() async {
        await replicator.syncAll()
        _ = await exchangeWithEarlierReleases()
        _ = await maintainLog()
        for layers in [false, true] { await replicator.repair(layers: layers, waits: false) }
    }
}
