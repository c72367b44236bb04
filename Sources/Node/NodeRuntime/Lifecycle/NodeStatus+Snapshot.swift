import NodeLogging
import Problems
import StatusReport

extension ProblemSource {
    /// Repeated in `alone_because`.
    package static let standalone = ProblemSource.node("standalone")
    /// Repeated in `store.not_kept_because`.
    static let storeWrites = ProblemSource.node("store writes")
}

extension NodeStatus {
    /// Fills in the problems and alarms, and every field that repeats them as text.
    package mutating func setProblems(from snapshot: ProblemRegistry.Snapshot) {
        let problems = snapshot.problems
        activeProblems = problems
        alarmDetails = snapshot.alarms.map(\.problem)
        alarms = snapshot.alarms.map(\.line)
        notReadyBecause = problems.first { $0.severity == .fatal }?.text
        aloneBecause = snapshot[.standalone].first?.reasonAndRemedy
        store.notKeptBecause = snapshot[.storeWrites].first?.reasonAndRemedy

        let ofKeep = snapshot[.keep].errors.map(\.description)
        keep?.problem = ofKeep.first
        keep?.problems = ofKeep

        checks = checks?.map { check in
            let messages = snapshot[.check(check.name)].errors.map(\.description)
            let problem = messages.isEmpty ? nil : messages.joined(separator: ". ")
            return Check(name: check.name, summary: check.summary, problem: problem)
        }

    }
}

extension Problem {
    fileprivate var reasonAndRemedy: String { "\(facts["reason"] ?? text); \(remedy)" }
}
