import FleetModel
import Gossip
import Problems

/// Decides how soon the changes of a node's client nodes are reported to one uplink (Sources/Node/client-nodes.md,
/// "Reports to the head office"). Every report carries all changes up to then.
package struct ClientNodeSchedule: Sendable {
    /// How the state of one client node differs from the reported one.
    private enum Change: Sendable {
        /// It has joined or was removed, or a runner has reached or left a result.
        case result
        case newError
        case detail
        /// It was switched on or off, and no rollout waits for it.
        case presence

        init?(from before: ClientNodeState?, to after: ClientNodeState?) {
            guard before != after else { return nil }
            guard let before, let after, !after.hasResult(since: before) else {
                self = .result
                return
            }
            guard before.essence != after.essence else { return nil }
            if before.presence == after.presence {
                let known = Set(before.problems.map(\.identity))
                self = after.problems.errors.allSatisfy { known.contains($0.identity) } ? .detail : .newError
            } else {
                let hasErrors = !(before.problems + after.problems).errors.isEmpty
                self = hasErrors || after.hasUnfinishedRun ? .detail : .presence
            }
        }
    }

    /// The results of many machines that finish together share a report.
    private static let resultPause = Duration.seconds(1)
    /// In intervals, the time in which a client node regains one change.
    private static let flapPeriod = 120
    /// In intervals, the time between reports of a client node that keeps changing.
    private static let flapPause = 40
    /// In intervals, the time in which a node without an open connection regains one report of presence.
    private static let closedPeriod = 480
    private static let presenceName = "presence"

    private var sent: [NodeID: ClientNodeState] = [:]
    private var sentAt: ContinuousClock.Instant?
    private var flaps = FlapDetector()

    package init() {}

    /// Records a report that the uplink has accepted.
    package mutating func record(
        _ nodes: [NodeID: ClientNodeState], interval: Duration, at now: ContinuousClock.Instant
    ) {
        let names = changes(in: nodes).map { Self.name(of: $0.change, at: $0.key) }
        flaps.record(Set(names), period: interval * Self.flapPeriod, at: now)
        sent = nodes
        sentAt = now
    }

    /// Returns when a change interrupts a poll, or nil if none does.
    package func deadline(
        for nodes: [NodeID: ClientNodeState], interval: Duration, at now: ContinuousClock.Instant
    ) -> ContinuousClock.Instant? {
        let isUrgent = changes(in: nodes).contains { key, change in
            [.result, .newError].contains(change)
                && !isFlapping(change, at: key, interval: interval, now: now)
        }
        guard isUrgent else { return nil }
        return sentAt.map { $0 + min(interval, Self.resultPause) } ?? now
    }

    /// Whether a change justifies a report between two polls.
    /// - Parameter isConnected: whether the node has an open connection to the uplink.
    package mutating func isDue(
        _ nodes: [NodeID: ClientNodeState], interval: Duration, isConnected: Bool,
        at now: ContinuousClock.Instant
    ) -> Bool {
        let flapPause = interval * (isConnected ? Self.flapPause : Self.flapPeriod)
        let hasPaused = sentAt.map { now - $0 >= flapPause } ?? true
        let due = changes(in: nodes).filter { key, change in
            change == .result || hasPaused || !isFlapping(change, at: key, interval: interval, now: now)
        }
        guard !due.isEmpty else { return false }
        if isConnected || due.contains(where: { $0.change != .presence }) { return true }
        // A new connection costs several times as much as the report.
        let period = interval * Self.closedPeriod
        guard !flaps.isFlapping(Self.presenceName, period: period, at: now) else { return false }
        flaps.record([Self.presenceName], period: period, at: now)
        return true
    }

    private func changes(in nodes: [NodeID: ClientNodeState]) -> [(key: NodeID, change: Change)] {
        guard nodes != sent else { return [] }
        return Set(nodes.keys).union(sent.keys).compactMap { key in
            Change(from: sent[key], to: nodes[key]).map { (key, $0) }
        }
    }

    private func isFlapping(
        _ change: Change, at key: NodeID, interval: Duration, now: ContinuousClock.Instant
    )
        -> Bool
    {
        flaps.isFlapping(Self.name(of: change, at: key), period: interval * Self.flapPeriod, at: now)
    }

    /// Results are counted apart, so that the other changes of a client node do not delay them.
    private static func name(of change: Change, at key: NodeID) -> String {
        change == .result ? "result of \(key)" : "\(key)"
    }
}

extension ClientNodeState {
    fileprivate var hasUnfinishedRun: Bool {
        runners.values.contains { $0.revision != nil && !$0.status.hasResult }
    }

    /// The start of a new revision is no result: the head office expects it.
    fileprivate func hasResult(since earlier: ClientNodeState) -> Bool {
        guard Set(runners.keys) == Set(earlier.runners.keys) else { return true }
        return runners.contains { name, runner in
            guard let before = earlier.runners[name], before != runner else { return false }
            let isRetried = before.status.hasResult && before.id == runner.id
            return runner.status.hasResult || isRetried || before.obstacle != runner.obstacle
        }
    }
}
