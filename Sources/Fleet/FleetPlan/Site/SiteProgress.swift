import FleetModel
import Support

/// What a node reports about its rollouts, and when it tries each of them again.
///
/// The attempts of `SitePlan` determine a rollout's entry until the newest revision is active, and the passes of
/// `UpkeepPlan` from then on. A revision is therefore never `complete` before it has been checked.
package struct SiteProgress: Sendable {
    /// What the passes over an active revision have found.
    private struct Upkeep: Sendable {
        /// The revision's `id`.
        let id: UInt64
        var progress: RolloutProgress
        /// The result of the last pass; nil during the first one.
        var result: RolloutProgress?
        var failures = 0
    }

    private var entries: [String: NodeReport.Entry] = [:] { didSet { changes += 1 } }
    private var failures: [String: Int] = [:]
    /// The newest lists whose revisions are active.
    private var activated: [String: (serial: UInt64, id: UInt64)] = [:]
    private var upkeep: [String: Upkeep] = [:]
    /// The rollouts whose installation has got past the manifests, or keeps failing.
    package private(set) var started: Set<String> = []
    /// Counts the changes of the entries.
    package private(set) var changes = 0

    package init() {}

    /// Records the progress of an attempt, or its result.
    package mutating func record(_ progress: RolloutProgress, of rollout: Rollout) {
        if progress.state != .failed { started.insert(rollout.name) }
        guard progress.state != .complete else {
            activated[rollout.name] = (rollout.serial, rollout.id)
            return showUpkeep(of: rollout.name)
        }
        activated[rollout.name] = nil
        let isGone = rollout.removed && progress.state != .failed
        entries[rollout.name] = isGone ? nil : NodeReport.Entry(serial: rollout.serial, progress)
    }

    /// Records the result of an attempt.
    /// - Parameter interval: the interval of reports.
    /// - Returns: the delay before the next attempt, or nil if none is needed.
    package mutating func finish(_ result: RolloutProgress, of rollout: Rollout, interval: Duration)
        -> Duration?
    {
        record(result, of: rollout)
        let count = result.state == .failed ? failures[rollout.name, default: 0] + 1 : 0
        failures[rollout.name] = count
        if count == 3 { started.insert(rollout.name) }
        return switch result.state {
        case .failed: Self.retryDelay(after: count, interval: interval)
        case .waiting where result.totalBytes == nil && rollout.promoted: min(interval, .seconds(3))
        case .waiting: interval
        default: rollout.removed ? nil : interval * 4
        }
    }

    package mutating func resetBackoff(of name: String) { failures[name] = nil }

    package mutating func remove(_ name: String) {
        entries[name] = nil
        activated[name] = nil
    }

    private static func retryDelay(after failures: Int, interval: Duration) -> Duration {
        let first = min(interval, .seconds(2))
        return Backoff(initial: first, maximum: first * 128).delay(doublings: failures - 1)
    }

    // MARK: active revisions

    /// Records the progress of a repair.
    package mutating func recordRepair(_ progress: RolloutProgress, of active: Rollout) {
        if upkeep[active.name]?.id != active.id {
            upkeep[active.name] = Upkeep(id: active.id, progress: progress)
        }
        upkeep[active.name]?.progress = progress
        showUpkeep(of: active.name)
    }

    /// Records the result of a pass over the active revision.
    /// - Returns: the delay before the next pass, which is at most four intervals.
    @discardableResult
    package mutating func keep(_ result: RolloutProgress, of active: Rollout, interval: Duration) -> Duration
    {
        recordRepair(result, of: active)
        let count = result.state == .failed ? (upkeep[active.name]?.failures ?? 0) + 1 : 0
        upkeep[active.name]?.failures = count
        upkeep[active.name]?.result = result
        return switch result.state {
        case .failed: min(Self.retryDelay(after: count, interval: interval), interval * 4)
        case .waiting: min(interval, .seconds(3))
        default: interval * 4
        }
    }

    /// Forgets the passes over a revision that is no longer kept, or that has to be checked anew.
    package mutating func endUpkeep(of name: String) { upkeep[name] = nil }

    /// Returns the result of the last pass over this revision, or nil if none has ended.
    package func result(ofKeeping active: Rollout) -> RolloutProgress? {
        upkeep[active.name].flatMap { $0.id == active.id ? $0.result : nil }
    }

    /// Why clients may be unable to pull an active revision, by the rollout's name.
    package var faults: [String: String] {
        upkeep.compactMapValues { upkeep in
            // A failure stands while the next pass tries again.
            if let result = upkeep.result, result.state == .failed { return result.detail ?? result.label }
            switch upkeep.progress.state {
            case .complete: return nil
            case .waiting:
                return "some of its content is missing, and the node waits \(upkeep.progress.detail ?? "")"
            default: return "some of its content is missing, and is being fetched"
            }
        }
    }

    private mutating func showUpkeep(of name: String) {
        // The offers to client nodes depend on the passes even if the entry does not.
        changes += 1
        guard let list = activated[name], let upkeep = upkeep[name], upkeep.id == list.id else { return }
        entries[name] = NodeReport.Entry(serial: list.serial, upkeep.progress)
    }

    // MARK: reports

    /// Returns the entries of a report. A list that no attempt has reached yet is pending.
    /// - Parameters:
    ///   - lists: the newest list of each rollout, and whether this node has signed it.
    ///   - rejections: the lists that were offered but not accepted, by name.
    package func report(
        on lists: [(rollout: Rollout, isOwn: Bool)], rejections: [String: NodeReport.Entry]
    ) -> [String: NodeReport.Entry] {
        var report = entries
        func replace(_ name: String, with entry: NodeReport.Entry) {
            var entry = entry
            entry.progress.activeRevision = report[name]?.progress.activeRevision
            report[name] = entry
        }
        for (rollout, isOwn) in lists where !rollout.removed && report[rollout.name]?.serial != rollout.serial
        {
            let progress = RolloutProgress(isOwn ? .untargeted : .pending)
            replace(rollout.name, with: NodeReport.Entry(serial: rollout.serial, progress))
        }
        for (name, entry) in rejections where entry.serial > report[name]?.serial ?? 0 {
            replace(name, with: entry)
        }
        return report
    }
}
