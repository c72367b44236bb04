import FoundationEssentials
import Support
import Synchronization

/// The present problems of a node and its unacknowledged alarms. Components reach it as `logger.problems`.
package final class ProblemRegistry: Sendable {
    /// An event, or the start of a critical problem.
    package struct Alarm: Sendable, Equatable, Codable {
        package let time: Date
        package let problem: Problem
    }

    /// The registry's content at one moment.
    package struct Snapshot: Sendable {
        package let bySource: [ProblemSource: [Problem]]
        /// Oldest first.
        package let alarms: [Alarm]

        /// The most severe first.
        package var problems: [Problem] { bySource.values.joined().mostSevereFirst }

        package subscript(source: ProblemSource) -> [Problem] { bySource[source] ?? [] }
    }

    /// The number of most recent alarms to keep.
    package static let alarmLimit = 20

    private struct State {
        var problems: [ProblemSource: [Problem]] = [:]
        var alarms: [Alarm] = []
        var probes: [ProblemSource: @Sendable () async -> Void] = [:]
        var node: Problem.SiteNode?
    }

    /// Counts the problems that have begun or ended, and the changes to the alarms.
    package let changes = Watched(0)
    private let state = Mutex(State())
    private let now: @Sendable () -> Date

    package init(now: @escaping @Sendable () -> Date = { Date() }) { self.now = now }

    /// Runs the probes, and returns the result.
    package func snapshot() async -> Snapshot {
        for probe in state.withLock({ Array($0.probes.values) }) { await probe() }
        return latest
    }

    /// The content as of the last time that the probes ran.
    package var latest: Snapshot { state.withLock { Snapshot(bySource: $0.problems, alarms: $0.alarms) } }

    /// Selects the remedies for an enrolled node, or with nil those for the node's own machine.
    package func setEnrollment(_ node: Problem.SiteNode?) {
        state.withLock { state in
            state.node = node
            state.problems = state.problems.mapValues { $0.map { $0.worded(for: node) } }
        }
    }

    /// Removes the alarms that an operator has seen.
    package func acknowledge(where isSeen: (Alarm) -> Bool) {
        state.withLock { $0.alarms.removeAll(where: isSeen) }
        changes.update { $0 += 1 }
    }

    /// Adds the alarms that the node had before it restarted itself.
    package func restore(_ alarms: [Alarm]) {
        state.withLock { $0.alarms = (alarms + $0.alarms).suffix(Self.alarmLimit) }
    }

    func setProbe(_ probe: @escaping @Sendable () async -> Void, for source: ProblemSource) {
        _ = state.withLock { $0.probes.updateValue(probe, forKey: source) }
    }

    /// Replaces the problems of a source, and returns those that have begun and those that have ended.
    func replace(_ problems: [Problem], of source: ProblemSource) -> (begun: [Problem], ended: [Problem]) {
        let time = now()
        let result = state.withLock { state in
            let previous = state.problems[source] ?? []
            let starts = Dictionary(previous.map { ($0.identity, $0.since) }) { first, _ in first }
            var identities: Set<Problem.Identity> = []
            var current: [Problem] = []
            var begun: [Problem] = []
            for problem in problems where identities.insert(problem.identity).inserted {
                var problem = problem.worded(for: state.node)
                problem.since = starts[problem.identity] ?? problem.since ?? Int64(time.timeIntervalSince1970)
                current.append(problem)
                if starts[problem.identity] == nil { begun.append(problem) }
            }
            state.problems[source] = current.isEmpty ? nil : current
            state.alarms += begun.filter { $0.severity == .critical }.map { Alarm(time: time, problem: $0) }
            state.alarms = state.alarms.suffix(Self.alarmLimit)
            return (begun: begun, ended: previous.filter { !identities.contains($0.identity) })
        }
        if !result.begun.isEmpty || !result.ended.isEmpty { changes.update { $0 += 1 } }
        return result
    }

    /// Raises an alarm without logging it, and returns the event as it is stored.
    @discardableResult
    package func raiseAlarm(_ event: Problem) -> Problem {
        let time = now()
        defer { changes.update { $0 += 1 } }
        return state.withLock { state in
            var event = event.worded(for: state.node)
            event.since = Int64(time.timeIntervalSince1970)
            state.alarms = state.alarms.suffix(Self.alarmLimit - 1) + [Alarm(time: time, problem: event)]
            return event
        }
    }
}
