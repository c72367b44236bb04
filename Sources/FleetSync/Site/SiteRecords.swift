import Fleet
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
    private let file: StateFile
    private let lock = AsyncMutex()

    /// Blocks.
    package init(directory: String, logger: Logger) {
        file = StateFile("\(directory)/active.json")
        do { records = Watched(try file.read([String: Record].self) ?? [:]) } catch {
            logger.critical("\(directory)/active.json is corrupt; rollouts are activated again: \(error)")
            records = Watched([:])
        }
    }

    /// The settings that the active revisions distribute, in the order of their names.
    package var settings: [String] {
        records.value.sorted { $0.key < $1.key }.compactMap { $1.earlySettings ?? $1.active.content.settings }
    }

    func set(_ record: Record?, for name: String) async throws {
        try await lock.locked {
            var next = records.value
            guard next[name] != record else { return }
            next[name] = record
            try await file.save(json: next)
            records.update { [next] in $0 = next }
        }
    }
}
