import Problems
import StatusModel
import StatusReport
import Support

/// Adds a running node's problems and alarms to the findings of `edgenode doctor`.
enum ProblemFindings {
    /// Returns the findings about the problems, the most severe first, and then those about the alarms.
    /// - Parameters:
    ///   - own: the findings of the doctor's checks. A problem that one of them reports is left out.
    ///   - site: the site of an enrolled node.
    static func findings(_ status: NodeStatus, besides own: [Finding], site: String?) -> [Finding] {
        let problems = status.listedProblems.map(finding).filter { finding in
            let isRepeated = own.contains {
                $0.code == finding.code && [finding.verdict, .bad].contains($0.verdict)
            }
            return finding.code == nil || !isRepeated
        }
        return problems + status.pastAlarms.map { finding(for: $0, site: site) }
    }

    private static func finding(for problem: ListedProblem) -> Finding {
        let code = problem.identity?.code
        let section = ProblemCatalog.sections.first { $0.codes.contains { $0.name == code } }
        let subject = section?.topic ?? "node"
        let text = problem.severity == .fatal ? "running, but not ready: \(problem.text)" : problem.text
        var finding: Finding =
            problem.isError ? .bad(subject, text, problem.remedy) : .warning(subject, text, problem.remedy)
        finding.code = code
        return finding
    }

    private static func finding(for alarm: ListedAlarm, site: String?) -> Finding {
        let command =
            site.map { "edgenode site alarms \(ShellText.argument($0)) --seen at the head office" }
            ?? "edgenode alarms --seen"
        let remedy = alarm.problem.remedy ?? "see the node's log"
        var finding = Finding.bad(
            "alarm", "\(alarm.time) \(alarm.problem.text)", "\(remedy); to clear the alarm, run \(command)")
        finding.code = alarm.problem.identity?.code
        return finding
    }
}
