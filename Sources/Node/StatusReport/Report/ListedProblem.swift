import Problems

/// A problem or an alarm as commands and pages show it, whichever release the node runs.
package struct ListedProblem: Sendable, Equatable, CustomStringConvertible {
    /// Nil if the node runs release 0.5.0 or earlier.
    package let identity: Problem.Identity?
    package let severity: Problem.Severity
    package let text: String
    /// Nil if an older node's text includes it.
    package let remedy: String?

    init(_ problem: Problem) {
        identity = problem.identity
        severity = problem.severity
        text = problem.text
        remedy = problem.remedy
    }

    init(_ severity: Problem.Severity, text: String, remedy: String? = nil) {
        identity = nil
        self.severity = severity
        self.text = text
        self.remedy = remedy
    }

    /// Whether something does not work.
    package var isError: Bool { severity >= .error }

    package var description: String { remedy.map { "\(text); \($0)" } ?? text }
}

package struct ListedAlarm: Sendable, Equatable, CustomStringConvertible {
    /// The timestamp with which the alarm is acknowledged, such as `2030-01-31T12:00:00.000Z`.
    package let time: String
    package let problem: ListedProblem

    package var description: String { "\(time) \(problem)" }
}
