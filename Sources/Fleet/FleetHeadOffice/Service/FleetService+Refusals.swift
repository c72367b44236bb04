import FleetModel
import Logging
import Support

/// The nodes that a restored head office refuses.
extension FleetService {
    private var refusals: RefusalStore { office.value.inventory.refusals }

    var refusedNodes: RefusedNodes.Listing {
        let nodes = office.value.inventory.read(refusals.current)
        guard !nodes.entries.isEmpty else { return RefusedNodes.Listing() }
        return nodes.status(hiding: knownSites, now: RefusalStore.now)
    }

    /// How long running sites may still need to reach this node after a restore.
    var restoreSecondsLeft: Int? {
        let (nodes, now) = (refusals.nodes.value, RefusalStore.now)
        // Saves the pass over the table.
        guard nodes.secondsLeft(interval: .seconds(3600), now: now) != nil else { return nil }
        let interval = table.value.rows.values.map(\.signed.report.interval).max()
        return nodes.secondsLeft(interval: interval ?? environment.settings.interval, now: now)
    }

    /// Returns the number of dismissed nodes.
    func dismissRefused(_ name: String) async throws -> Int {
        let count = refusals.nodes.update { $0.dismiss(name) }
        try await refusals.save()
        return count
    }

    /// Runs until the task is cancelled.
    func watchRefusals() async {
        let epoch = await environment.node.cluster?.savedRevocations()?.number ?? 0
        refusals.nodes.update { $0.start(inEpoch: epoch) }
        await PeriodicTask.run(clock: clock.monotonic) {
            refusals.raiseAlarms(about: refusedNodes)
            do { try await refusals.save() } catch {
                logger.error("failed to save the refused nodes; retrying in a minute: \(error)")
                return .seconds(60)
            }
            return .seconds(1)
        }
    }
}
