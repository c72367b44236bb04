import FleetModel
import FleetPlan
import Gossip
import Logging
import Support

/// Passes the new reports of the nodes that report to this one on to an uplink.
struct ReportForwarder {
    /// What the uplink has of one node.
    private struct Forwarded {
        let sequence: UInt64
        let clients: ClientNodeList?
    }

    let uplink: Uplink
    let table: Watched<FleetTable>
    let environment: Watched<FleetEnvironment>
    let logger: Logger

    /// Runs until the task is cancelled.
    /// - Parameter isAccepted: whether the uplink accepts this node's own reports.
    func run(while isAccepted: () -> Bool) async {
        var forwarded: [NodeID: Forwarded] = [:]
        var revision: Int?
        await PeriodicTask.run(clock: environment.value.clock.monotonic) {
            let current = table.value.revision + table.value.clientLists.revision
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

    private func forward(_ forwarded: inout [NodeID: Forwarded]) async throws {
        let now = environment.value.clock.milliseconds
        let current = table.value
        for (node, row) in current.rows {
            let last = forwarded[node]
            let clients = current.clientLists.currentList(of: node)
            // The list of client nodes can arrive after its report.
            guard last?.sequence != row.signed.report.sequence || last?.clients?.hash != clients?.hash else {
                continue
            }
            if row.isForwardable(now: now), uplink != .member(node) {
                do {
                    _ = try await uplink.send(
                        row.signed, clients: (clients, last?.clients), pollingFor: nil, environment.value)
                } catch let refusal as Uplink.Refusal where refusal.kind == .forbidden {
                    // One refused node must not hide the others.
                    logger.log(
                        level: last == nil ? .warning : .debug,
                        "the head office refuses the reports of \(row.signed.report.name): \(refusal)")
                }
            }
            forwarded[node] = Forwarded(sequence: row.signed.report.sequence, clients: clients)
        }
    }
}
