import FleetModel
import FleetPlan
import Gossip
import Logging
import Support

/// Passes the new reports of the nodes that report to this one on to an uplink.
struct ReportForwarder {
    let uplink: Uplink
    let table: Watched<FleetTable>
    let environment: Watched<FleetEnvironment>
    let logger: Logger

    /// Runs until the task is cancelled.
    /// - Parameter isAccepted: whether the uplink accepts this node's own reports.
    func run(while isAccepted: () -> Bool) async {
        var forwarded: [NodeID: UInt64] = [:]
        var revision: Int?
        await PeriodicTask.run(clock: environment.value.clock.monotonic) {
            let current = table.value.revision
            let pause = min(environment.value.settings.interval, .seconds(1))
            guard current != revision, isAccepted() else { return pause }
            do { try await forward(&forwarded) } catch {
                logger.debug("failed to forward reports: \(error)")
                return pause * 4
            }
            revision = current
            return pause
        }
    }

    private func forward(_ forwarded: inout [NodeID: UInt64]) async throws {
        let now = environment.value.clock.milliseconds
        for (node, row) in table.value.rows where forwarded[node] != row.signed.report.sequence {
            if row.isForwardable(now: now), uplink != .member(node) {
                do {
                    _ = try await uplink.send(row.signed, pollingFor: nil, environment.value)
                } catch let refusal as Uplink.Refusal where refusal.kind == .forbidden {
                    // One refused node must not hide the others.
                    logger.log(
                        level: forwarded[node] == nil ? .warning : .debug,
                        "the head office refuses the reports of \(row.signed.report.name): \(refusal)")
                }
            }
            forwarded[node] = row.signed.report.sequence
        }
    }
}
