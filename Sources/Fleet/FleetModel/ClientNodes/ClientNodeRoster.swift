import FleetProblems
import Gossip
import Problems

/// Derives from a node's `ClientNodeTable` the states that the node vouches for.
///
/// A state stays as it is while its client node only repeats its report or changes its counters, so that an idle site
/// has nothing to send.
package struct ClientNodeRoster: Sendable {
    /// What a state was last derived from.
    private struct Source: Sendable, Equatable {
        let sequence: UInt64
        let presence: ClientNodeState.Presence
        let isCloned: Bool
    }

    /// How long the facts of a lasting problem, such as a count, may be out of date.
    private static let factPause = Duration.seconds(3600)

    package private(set) var nodes: [NodeID: ClientNodeState] = [:]
    private var sources: [NodeID: Source] = [:]
    /// The uptime at which each state last changed.
    private var changes: [NodeID: Duration] = [:]

    package init() {}

    /// - Parameters:
    ///   - now: milliseconds since 1970.
    ///   - uptime: how long this node has been accepting reports.
    package mutating func update(from table: ClientNodeTable, now: Int64, uptime: Duration) {
        for key in nodes.keys.filter({ table.rows[$0] == nil }) {
            nodes[key] = nil
            sources[key] = nil
            changes[key] = nil
        }
        for (key, row) in table.rows {
            let source = Source(
                sequence: row.report.sequence, presence: Self.presence(of: row, now: now, uptime: uptime),
                isCloned: row.isCloned(now: now))
            guard sources.updateValue(source, forKey: key) != source else { continue }
            var next = Self.state(of: row, presence: source.presence)
            if source.isCloned { next.markCloned(after: nodes[key]) }
            if let last = nodes[key] {
                let areFactsDue = uptime - (changes[key] ?? .zero) >= Self.factPause
                let hasNewFacts = next.problems != last.problems
                guard next.essence != last.essence || hasNewFacts && areFactsDue else { continue }
            }
            nodes[key] = next
            changes[key] = uptime
        }
    }

    /// After this node's start, the client nodes that are on need some time to report again.
    private static func presence(of row: ClientNodeTable.Row, now: Int64, uptime: Duration)
        -> ClientNodeState.Presence
    {
        if row.isOnline(now: now) { return .on }
        return uptime < row.report.interval * 4 + .seconds(3) ? .unknown : .off
    }

    private static func state(of row: ClientNodeTable.Row, presence: ClientNodeState.Presence)
        -> ClientNodeState
    {
        let report = row.report
        var state = ClientNodeState(key: row.signed.node, name: report.name, presence: presence)
        state.version = report.health.version
        state.sequence = report.sequence
        state.runners = report.runners
        guard presence == .on else {
            state.lastSeen = row.seen / 1000
            return state
        }
        let health = report.health.classifyingSentence
        state.problems = health.activeProblems ?? []
        state.alarms = health.alarmDetails ?? []
        return state
    }
}

extension NodeReport {
    /// The node's runners, by the rollout's name.
    var runners: [String: ClientNodeState.Runner] {
        var runners: [String: ClientNodeState.Runner] = [:]
        for name in idleRunners { runners[name] = ClientNodeState.Runner(RunStatus(.pending)) }
        for (name, entry) in rollouts {
            let progress = entry.progress
            guard let run = progress.run else { continue }
            var runner = ClientNodeState.Runner(run, id: entry.serial, revision: progress.activeRevision)
            if run.state == .succeeded { runner.lastSucceeded = progress.activeRevision }
            if progress.state == .failed, run.state != .failed { runner.obstacle = progress.detail }
            runners[name] = runner
        }
        for (name, revision) in lastRuns where runners[name]?.lastSucceeded == nil {
            runners[name]?.lastSucceeded = revision
        }
        return runners
    }
}

extension ClientNodeState {
    /// The state without what changes while nothing happens: the sequence number, the time, and the facts of problems.
    package var essence: ClientNodeState {
        var state = self
        state.sequence = 0
        state.lastSeen = nil
        state.problems = problems.map {
            Problem(reported: $0.code, severity: $0.severity, subject: $0.subject, facts: [:])
        }
        return state
    }

    /// The reports of the copies alternate, so none of their results holds for all of them.
    fileprivate mutating func markCloned(after last: ClientNodeState?) {
        version = last?.version ?? version
        runners.merge(last?.runners ?? [:]) { own, _ in own }
        runners = runners.mapValues { _ in Runner(RunStatus(.pending)) }
        problems = presence == .on ? [Problem(.clientNodeCloned)] : []
        alarms = []
    }
}
