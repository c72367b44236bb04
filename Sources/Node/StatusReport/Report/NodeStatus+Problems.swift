import Problems

// Readers use these lists. The fields that repeat problems as text exist for scripts and older commands.
extension NodeStatus {
    /// The present problems, the most severe first.
    package var listedProblems: [ListedProblem] {
        activeProblems?.map(ListedProblem.init) ?? problemsOfOlderNode
    }

    /// The unacknowledged alarms, oldest first.
    package var listedAlarms: [ListedAlarm] {
        let details = alarmDetails?.count == alarms.count ? alarmDetails : nil
        return alarms.enumerated().map { index, line in
            // Each line starts with its timestamp, and is all that an older node sends.
            let time = line.prefix { $0 != " " }
            let message = String(line.dropFirst(time.count + 1))
            let problem = details.map { ListedProblem($0[index]) } ?? ListedProblem(.event, text: message)
            return ListedAlarm(time: String(time), problem: problem)
        }
    }

    /// The alarms to show beside `listedProblems`. That of a critical problem appears when the problem has ended.
    package var pastAlarms: [ListedAlarm] {
        let present = Set((activeProblems ?? []).map(\.identity))
        return listedAlarms.filter { alarm in alarm.problem.identity.map(present.contains) != true }
    }

    /// The problems and alarms for a terminal, each with its label.
    package var problemRows: [(String, String)] {
        listedProblems.map { ($0.isError ? "PROBLEM" : "WARNING", "\($0)") }
            + pastAlarms.map { ("ALARM", "\($0)") }
    }

    /// Collects the problems of a node that runs release 0.5.0 or earlier.
    private var problemsOfOlderNode: [ListedProblem] {
        var errors: [String] = []
        if let reason = store.notKeptBecause {
            errors.append("new content is passed through without caching: \(reason)")
        }
        if let reason = aloneBecause {
            errors.append("the node is running standalone: \(reason); fix the cause and restart it")
        }
        let ofKeep = keep?.problems ?? [keep?.problem].compactMap(\.self)
        errors += ofKeep.map { "keep: \($0)" }
        errors += site?.content?.errorsOfOlderNode ?? []
        errors += (checks ?? []).compactMap(\.problem)

        var problems = [notReadyBecause].compactMap(\.self).map { ListedProblem(.fatal, text: $0) }
        problems += (hosted?.problems ?? []).map { ListedProblem(.error, text: $0.text, remedy: $0.remedy) }
        problems += errors.map { ListedProblem(.error, text: $0) }
        problems += (hosted?.cautions ?? []).map { ListedProblem(.warning, text: $0.text, remedy: $0.remedy) }
        return problems
    }
}
