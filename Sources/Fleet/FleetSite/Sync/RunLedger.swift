import FleetModel
import FleetPlan
import Glibc
import Logging
import Problems
import Support

/// The runners that have registered with this node, each with its last run, by the rollout's name.
package final class RunLedger: Sendable {
    let runs: Watched<[String: RunRecord]>
    private let directory: String
    private let file: MirroredFile<[String: RunRecord]>
    let records: SiteRecords
    /// Nil unless this is a client node, which follows the site's nodes instead of its own records.
    let follower: ReleaseFollower?
    private let lock = AsyncMutex()

    /// Blocks.
    init(directory: String, records: SiteRecords, follower: ReleaseFollower?) {
        self.directory = directory
        self.records = records
        self.follower = follower
        file = MirroredFile("\(directory)/runs.json", logger: records.logger)
        do { runs = Watched(try file.read() ?? [:]) } catch {
            records.logger.problems.record(
                Problem(.runRecordsCorrupt, subject: "\(directory)/runs.json", ["reason": "\(error)"]))
            runs = Watched([:])
        }
    }

    /// The empty file that a rollout's runner keeps locked.
    package static func lockFile(of name: String, in directory: String) -> String {
        "\(directory)/\(name).lock"
    }

    /// The node creates the file, because a runner that is root must leave no file in the data directory.
    func createLockFile(of name: String) async throws {
        let path = Self.lockFile(of: name, in: directory)
        try await lock.locked {
            try await StateFile.onThread {
                if access(path, F_OK) != 0 { try StateFile(path).write([UInt8]()) }
            }
        }
    }

    /// Saves the change before it takes effect.
    /// - Returns: whether anything has changed.
    func update(_ name: String, _ change: @Sendable (inout RunRecord?) -> Void) async throws -> Bool {
        try await lock.locked {
            var next = runs.value
            change(&next[name])
            guard next != runs.value else { return false }
            try await file.save(next)
            runs.update { [next] in $0 = next }
            return true
        }
    }

    func activeRevision(of name: String) -> SiteRelease.Revision? {
        if let follower { return follower.rollouts.value.activeRevision(of: name) }
        return records.records.value[name].map { SiteRelease.Revision($0.active) }
    }

    /// The status for the active revision; nil without a runner.
    func status(of name: String) -> RunStatus? { runs.value[name]?.status(of: activeRevision(of: name)?.id) }

    /// Adds the runners' status to the entries of a report.
    func adding(to entries: [String: NodeReport.Entry], lists: [String: SignedRollout]) -> [String: NodeReport
        .Entry]
    {
        var entries = entries
        for (name, entry) in entries {
            guard let run = status(of: name) else { continue }
            let isCandidate = lists[name]?.rollout.promoted == false
            entries[name]?.progress = entry.progress.adding(run, isCandidate: isCandidate)
        }
        return entries
    }
}
