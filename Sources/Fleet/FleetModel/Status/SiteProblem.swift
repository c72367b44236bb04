import FoundationEssentials
import Problems

/// A problem or an alarm of a site, as the head office lists it.
package struct SiteProblem: Sendable, Equatable {
    package let problem: Problem
    /// The client node that has reported it, or the node if the site has several.
    package var node: String?
    package var isAlarm = false

    /// An alarm is an event, even if it was the start of a critical problem.
    package var severity: Problem.Severity { isAlarm ? .event : problem.severity }

    /// The whole text and remedy, for a list of one site's problems.
    package var line: String { (node.map { "\($0): " } ?? "") + label + problem.description }

    /// Marks a warning, and dates an alarm. Empty for an error.
    var label: String {
        switch severity {
        case .warning: return "warning: "
        case .error, .critical, .fatal: return ""
        case .event:
            let date = problem.since.map { Date(timeIntervalSince1970: Double($0)).ISO8601Format() }
            return date.map { "alarm at \($0): " } ?? "alarm: "
        }
    }
}

extension SiteProblem {
    package init(_ problem: Problem, node: String) { self.init(problem: problem, node: node) }
}
