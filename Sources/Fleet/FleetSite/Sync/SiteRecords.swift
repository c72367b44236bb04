import FleetConfig
import FleetModel
import FleetPack
import FleetPlan
import FleetProblems
import Logging
import NodeConfig
import NodeTrust
import Problems
import Support

/// The revisions of each rollout that this node has activated.
package final class SiteRecords: Sendable {
    /// The texts of `rollout create --settings`, in the order of the rollouts' names.
    struct Settings: Sendable, Equatable {
        let rules: [String]
        let limits: [String]

        func layer() throws -> SettingsLayer? { try RolloutSettings.layer(rules: rules, limits: limits) }
    }

    let records: Watched<[String: InstalledRollout]>
    let appliedSettings = Watched<Settings?>(nil)
    private let incomingLimits = Watched<[String: String]>([:])
    /// The content that each rollout holds while it is fetched.
    let pendingContents = Watched<[String: Rollout.Content]>([:])
    /// Held while the tags of any rollout move.
    let tagLock = AsyncMutex()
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
            logger.problems.record(
                Problem(.rolloutRecordsCorrupt, subject: "\(directory)/active.json", ["reason": "\(error)"]))
            records = Watched([:])
        }
        initialFile = StateFile("\(directory)/initial.json", usesReserve: true)
        do { initialRollouts = Watched(try initialFile.read(Set<String>.self)) } catch {
            logger.error(
                "\(directory)/initial.json is corrupt; all rollouts wait for their windows: \(error)")
            initialRollouts = Watched([])
        }
    }

    /// The rules follow the active revisions. A bandwidth limit also applies to the download of its own revision.
    var settings: Settings {
        let active = records.value.compactMapValues(\.settings)
        func ordered(_ texts: [String: String]) -> [String] { texts.sorted { $0.key < $1.key }.map(\.value) }
        return Settings(rules: ordered(active), limits: ordered(active.merging(incomingLimits.value) { $1 }))
    }

    /// The settings of all rollouts as one layer.
    package func settingsLayer() throws -> SettingsLayer? { try settings.layer() }

    /// - Parameter text: the settings of a revision that is about to be downloaded.
    /// - Returns: whether that has changed `settings`.
    @discardableResult
    func setIncomingLimits(_ text: String?, for name: String) -> Bool {
        let before = settings
        incomingLimits.update { $0[name] = text }
        guard settings != before else { return false }
        // Wakes the tasks that wait for other settings.
        records.update { _ in }
        return true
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
        try await update(name) { _ in record }
    }

    /// Saves the change before it takes effect.
    func update(_ name: String, _ change: (InstalledRollout?) -> InstalledRollout?) async throws {
        try await lock.locked {
            var next = records.value
            let record = change(next[name])
            guard next[name] != record else { return }
            if record == nil { await transfers.forget(name) }
            next[name] = record
            try await file.save(next)
            records.update { [next] in $0 = next }
        }
    }
}
