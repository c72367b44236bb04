import FleetModel
import Problems

/// How a node's problems and alarms differ from those that it has reported.
struct ProblemNews {
    /// The codes of the errors that have begun.
    let newErrors: Set<String>
    /// The codes of all problems that have begun or ended, and of the new alarms.
    let codes: Set<String>
    let hasAcknowledgedAlarms: Bool
    /// Whether a problem that lasts has other facts, such as an age or a size.
    let hasNewFacts: Bool

    init(from reported: NodeReport.Health, to current: NodeReport.Health) {
        let before = Self.byIdentity(reported.activeProblems)
        let after = Self.byIdentity(current.activeProblems)
        let begun = after.values.filter { before[$0.identity] == nil }
        let ended = before.values.filter { after[$0.identity] == nil }
        let knownAlarms = reported.alarmDetails ?? []
        var newAlarms = (current.alarmDetails ?? []).filter { alarm in
            !knownAlarms.contains { $0.identity == alarm.identity && $0.since == alarm.since }
        }
        // Equal alarms within one second differ only in their number.
        if current.alarms > reported.alarms, let last = current.alarmDetails?.last { newAlarms.append(last) }
        newErrors = Set(begun.errors.map(\.code))
        codes = Set((begun + ended + newAlarms).map(\.code))
        hasAcknowledgedAlarms = current.alarms < reported.alarms
        hasNewFacts = after.values.contains { problem in
            before[problem.identity].map { $0.facts != problem.facts } ?? false
        }
    }

    private static func byIdentity(_ problems: [Problem]?) -> [Problem.Identity: Problem] {
        Dictionary((problems ?? []).map { ($0.identity, $0) }) { first, _ in first }
    }
}
