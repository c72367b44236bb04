import Bandwidth
import FleetModel
import FleetPlan
import FleetProblems
import Glibc
import Logging
import Problems
import Support

/// The runners that have registered with this node, each with its last run, by the rollout's name.
package final class RunLedger: Sendable {
    private struct TargetInputs: Equatable {
        let installed: InstalledRollout
        let list: Rollout?
        let site: SiteIdentity
    }

    let runs: Watched<[String: RunRecord]>
    let deadlines = RunDeadlines()
    private let directory: String
    private let file: MirroredFile<[String: RunRecord]>
    let records: SiteRecords
    private let library: RolloutLibrary
    private let clientNodes: Watched<ClientNodeTable>
    private let environment: Watched<FleetEnvironment>
    /// Nil unless this is a client node, which follows the site's nodes instead of its own records.
    let follower: ReleaseFollower?
    /// A runner asks every second, and a target takes a hash of all content.
    private let targets = Watched<[String: (inputs: TargetInputs, target: RunTarget)]>([:])
    private let lock = AsyncMutex()

    /// Blocks.
    init(
        directory: String, records: SiteRecords, library: RolloutLibrary,
        clientNodes: Watched<ClientNodeTable>, follower: ReleaseFollower?,
        _ environment: Watched<FleetEnvironment>
    ) {
        self.directory = directory
        self.records = records
        self.library = library
        self.clientNodes = clientNodes
        self.follower = follower
        self.environment = environment
        file = MirroredFile("\(directory)/runs.json", logger: records.logger)
        do { runs = Watched(try file.read() ?? [:]) } catch {
            records.logger.problems.record(
                Problem(.runRecordsCorrupt, subject: "\(directory)/runs.json", ["reason": "\(error)"]))
            runs = Watched([:])
        }
        completeOldRecords()
    }

    /// A record of release 0.5.0 names only its revision, whose content must be looked up before another one replaces it.
    private func completeOldRecords() {
        var completed = runs.value
        for name in completed.keys {
            guard let installed = records.records.value[name] else { continue }
            let revisions = installed.revisions
            let retry = library.lists.value[name]?.rollout.retry
            completed[name]?.learnContent(from: revisions.map { SiteRelease.Revision($0, retry: retry) })
        }
        guard completed != runs.value else { return }
        runs.update { [completed] in $0 = completed }
        do { try file.write(completed) } catch {
            records.logger.warning("failed to save \(directory)/runs.json: \(error)")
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

    /// Returns nil if no revision of the rollout is active.
    func target(of name: String) -> RunTarget? {
        if let follower { return follower.rollouts.value.runTarget(of: name) }
        guard let installed = records.records.value[name] else { return nil }
        let inputs = TargetInputs(
            installed: installed, list: library.lists.value[name]?.rollout, site: environment.value.site)
        if let known = targets.value[name], known.inputs == inputs { return known.target }
        let target = RunTarget(installed: installed, list: inputs.list, site: inputs.site)
        targets.update { $0[name] = (inputs, target) }
        return target
    }

    /// The site's local time. Nil if it is unknown, or if the target has no window.
    func time(for target: RunTarget?) -> WeekTime? {
        guard target?.revision.window != nil else { return nil }
        let current = environment.value
        return current.clock.weekTime(in: current.timeZone)
    }

    /// The status for the active revision; nil without a runner.
    func status(of name: String) -> RunStatus? {
        guard let record = runs.value[name] else { return nil }
        let target = target(of: name)
        return record.status(of: target, at: time(for: target))
    }

    /// Returns how the programs have fared on this node and on its client nodes.
    func results(of name: String) -> RunResults {
        var results = RunResults()
        if let last = runs.value[name]?.lastSuccess { results[last] = .succeeded }
        if let status = status(of: name), let active = records.records.value[name]?.active {
            results.add(status, of: active.revision)
        }
        // A retry makes the status pending, and another machine's success must not outweigh the failure meanwhile.
        if let target = target(of: name), runs.value[name]?.hasFailed(target) == true {
            results[target.revision.number] = .failed
        }
        for row in clientNodes.value.rows.values {
            if let last = row.report.lastRuns[name] { results.add([last: .succeeded]) }
            guard let entry = row.report.rollouts[name], let status = entry.progress.run,
                let number = entry.progress.activeRevision
            else { continue }
            results.add(status, of: number)
            // A client node reports the serial of a retry, for which its failed program is pending again.
            let active = records.records.value[name]?.active
            let isRetried = number == active?.revision && entry.serial > active?.id ?? .max
            if isRetried, status.state == .pending { results.add([number: .running]) }
        }
        return results
    }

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
