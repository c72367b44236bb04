import FleetModel
import Logging
import Support

/// Keeps the `ClientNodeTable` of this node across restarts.
package final class ClientNodeStore: Sendable {
    /// How often the table is saved if only the times of the polls have changed.
    private static let presencePause = Duration.seconds(3600)

    package let table: Watched<ClientNodeTable>
    private let file: StateFile
    private let clock: FleetClock
    private let logger: Logger

    /// Blocks.
    init(directory: String, clock: FleetClock, logger: Logger) {
        self.clock = clock
        self.logger = logger
        let path = "\(directory)/client-nodes"
        file = StateFile(path)
        do {
            table = Watched(try file.read().map { try ClientNodeTable(parsing: $0) } ?? ClientNodeTable())
        } catch {
            logger.error("failed to read \(path); client nodes are listed again when they report: \(error)")
            table = Watched(ClientNodeTable())
        }
    }

    /// Runs until the task is cancelled, and then saves the table once more.
    func keepSaved() async {
        // The table starts with revision 0.
        var savedRevision = 0
        var savedAt = clock.now
        await PeriodicTask.run(clock: clock.monotonic) {
            let current = table.value
            let isPresenceDue = !current.rows.isEmpty && clock.now - savedAt >= Self.presencePause
            guard current.revision != savedRevision || isPresenceDue else { return .seconds(2) }
            guard await save(current) else { return .seconds(60) }
            savedRevision = current.revision
            savedAt = clock.now
            return .seconds(10)
        }
        let last = table.value
        if last.revision != savedRevision || !last.rows.isEmpty { _ = await save(last) }
    }

    private func save(_ current: ClientNodeTable) async -> Bool {
        do { try await file.save(current.encoded) } catch {
            logger.error("failed to save the reports of client nodes: \(error)")
            return false
        }
        return true
    }
}
