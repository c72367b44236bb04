import FleetModel
import Support

/// What a node reports about its rollouts, and when it tries each of them again.
package struct SiteProgress: Sendable {
    private var entries: [String: NodeReport.Entry] = [:] { didSet { changes += 1 } }
    private var failures: [String: Int] = [:]
    /// The rollouts whose installation has got past the manifests, or keeps failing.
    package private(set) var started: Set<String> = []
    /// Counts the changes of the entries.
    package private(set) var changes = 0

    package init() {}

    /// Records the progress of an attempt, or its result.
    package mutating func record(_ progress: RolloutProgress, of rollout: Rollout) {
        if progress.state != .failed { started.insert(rollout.name) }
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
        let firstRetry = min(interval, .seconds(2))
        return switch result.state {
        case .failed: Backoff(initial: firstRetry, maximum: firstRetry * 128).delay(doublings: count - 1)
        case .waiting where result.totalBytes == nil && rollout.promoted: min(interval, .seconds(3))
        case .waiting: interval
        default: rollout.removed ? nil : interval * 4
        }
    }

    package mutating func resetBackoff(of name: String) { failures[name] = nil }

    package mutating func remove(_ name: String) { entries[name] = nil }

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
