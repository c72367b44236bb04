import FleetModel
import Logging
import Prefetch
import Support

/// The revisions of each rollout that this node has activated.
package final class SiteRecords: Sendable {
    struct Record: Codable, Sendable, Equatable {
        var active: Rollout
        /// The last revision with other content, which stays pinned for a rollback.
        var previous: Rollout?
        /// The content that an operator has rolled back on this node.
        var rejected: Rollout.Content?
        /// The settings of a revision that the active settings would keep from being fetched. They apply instead.
        var earlySettings: String?
    }

    let records: Watched<[String: Record]>
    let transfers: TransferLedger
    private let file: MirroredFile<[String: Record]>
    /// The rollouts that were waiting at this node's first report and are not installed yet; nil before that report.
    let initialRollouts: Watched<Set<String>?>
    private let initialFile: StateFile
    private let lock = AsyncMutex()

    /// Blocks.
    package init(directory: String, logger: Logger) {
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
        records.value.sorted { $0.key < $1.key }.compactMap { $1.earlySettings ?? $1.active.content.settings }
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

    func set(_ record: Record?, for name: String) async throws {
        try await lock.locked {
            var next = records.value
            guard next[name] != record else { return }
            next[name] = record
            try await file.save(next)
            records.update { [next] in $0 = next }
        }
    }
}

extension SiteRecords.Record {
    /// Rejects the content of `newest`, or accepts it again if `revision` has that content.
    mutating func rollBack(from newest: Rollout, to revision: Int?) throws(CommandFailure) {
        let known: [Rollout] = [newest, active, previous].compactMap(\.self)
        if known.contains(where: { $0.revision == revision && $0.content == newest.content }) {
            guard rejected == newest.content else { return }
            if let undone = previous, undone.content == newest.content {
                (active, previous) = (undone, active)
            }
            rejected = nil
            return
        }
        if active.content == newest.content {
            guard let earlier = previous else {
                throw CommandFailure(.usage, "this node has no earlier revision of \(newest.name)")
            }
            guard revision != nil || !newest.withdraws(earlier) else {
                throw CommandFailure(
                    .incomplete,
                    "nothing was changed: the head office has withdrawn or rolled back revision \(earlier.revision), "
                        + "this node's previous one; to activate it anyway, add --revision \(earlier.revision)"
                )
            }
            (active, previous) = (earlier, active)
        }
        guard revision == nil || revision == active.revision else {
            throw CommandFailure(
                .usage,
                "this node can only return to revision \(active.revision) or \(newest.revision); choose others at the head office"
            )
        }
        rejected = newest.content
    }
}
