import FleetPack
import FleetPlan
import Logging
import Support

/// The revisions of each rollout that this node has activated.
package final class SiteRecords: Sendable {
    let records: Watched<[String: InstalledRollout]>
    let transfers: TransferLedger
    let claims = PackClaims()
    /// The revisions whose attachments were fetched recently, by name and ID.
    let fetchedAttachments = Watched(ExpiringCache<String, Bool>(limit: 256))
    let logger: Logger
    private let file: MirroredFile<[String: InstalledRollout]>
    /// The rollouts that were waiting at this node's first report and are not installed yet; nil before that report.
    let initialRollouts: Watched<Set<String>?>
    private let initialFile: StateFile
    private let lock = AsyncMutex()

    /// Blocks.
    package init(directory: String, logger: Logger) {
        self.logger = logger
        transfers = TransferLedger(directory: directory, logger: logger)
        file = MirroredFile("\(directory)/active.json", logger: logger)
        do { records = Watched(try file.read() ?? [:]) } catch {
            logger.critical("\(directory)/active.json is corrupt; rollouts are activated again: \(error)")
            records = Watched([:])
        }
        initialFile = StateFile("\(directory)/initial.json")
        do { initialRollouts = Watched(try initialFile.read(Set<String>.self)) } catch {
            logger.error(
                "\(directory)/initial.json is corrupt; all rollouts wait for their windows: \(error)")
            initialRollouts = Watched([])
        }
    }

    /// The settings that the active revisions distribute, in the order of their names.
    package var settings: [String] {
        records.value.sorted { $0.key < $1.key }.compactMap { $1.settings }
    }

    /// Has an effect only at the node's first report.
    func setInitialRollouts(_ names: Set<String>) async throws {
        try await lock.locked { if initialRollouts.value == nil { try await saveInitial(names) } }
    }

    func removeInitialRollout(_ name: String) async throws {
        try await lock.locked {
            guard let names = initialRollouts.value, names.contains(name) else { return }
            try await saveInitial(names.subtracting([name]))
        }
    }

    private func saveInitial(_ names: Set<String>) async throws {
        initialRollouts.update { $0 = names }
        try await initialFile.save(json: names.sorted())
    }

    func set(_ record: InstalledRollout?, for name: String) async throws {
        try await lock.locked {
            var next = records.value
            guard next[name] != record else { return }
            next[name] = record
            try await file.save(next)
            records.update { [next] in $0 = next }
        }
    }
}
