import FleetProblems
import Glibc
import Logging
import Problems
import StatusReport
import Support

/// The result of applying the chart's values and Secret, which the sidecar leaves for the node's status.
package struct HeadOfficeReport: Codable, Equatable, Sendable {
    /// The file that `HEAD_OFFICE_REPORT` names, or nil outside the pod of a head office.
    package static let file = getenv("HEAD_OFFICE_REPORT").map { StateFile(String(cString: $0)) }

    private static let checkName = "values"
    /// The most problems in the node's status. The sidecar logs all of them.
    private static let problemLimit = 10

    var sites = 0
    /// The sites that were removed from the values, and are still in the site list.
    var unlisted: [String] = []
    /// The messages of `problemDetails`, which are all that release 0.5.0 writes and reads.
    private var problems: [String] = []
    private var problemDetails: [Problem]?

    package init(sites: Int = 0) { self.sites = sites }

    /// Replaces all problems, because the values as a whole could not be applied.
    package mutating func noteFailure(_ reason: String) {
        problems = [reason]
        problemDetails = [Problem(.chartValuesFailed, ["reason": reason])]
    }

    package mutating func noteFailureOfTokens(_ reason: String) {
        problems.insert("the previous tokens stay valid: \(reason)", at: 0)
        problemDetails = [Problem(.chartTokensFailed, ["reason": reason])] + (problemDetails ?? [])
    }

    mutating func noteFailure(_ reason: String, ofSite name: String) {
        problems.append("site \(name): \(reason)")
        problemDetails =
            (problemDetails ?? []) + [Problem(.chartSiteFailed, subject: name, ["reason": reason])]
    }

    /// For the sidecar's log.
    package var warnings: [String] {
        problems
            + unlisted.map {
                "the site \($0) is no longer in the values, but keeps its access; to end that, run: edgenode site remove \($0)"
            }
    }

    /// Reports the sidecar's problems as the node's. It does nothing outside the pod of a head office.
    package static func watchProblems(logger: Logger) {
        guard let file else { return }
        logger.problems.watch(.check(checkName)) {
            guard let report = try? await file.load(Self.self) else { return [Problem(.chartValuesPending)] }
            if let details = report.problemDetails { return Array(details.prefix(problemLimit)) }
            return report.problems.prefix(1).map { Problem(.chartValuesFailed, ["reason": $0]) }
        }
    }

    /// Returns nil outside the pod of a head office.
    package static func check() async -> NodeStatus.Check? {
        guard let file else { return nil }
        guard let report = try? await file.load(Self.self) else {
            return NodeStatus.Check(name: checkName, summary: "not applied yet")
        }
        var summary = "\(pluralize(report.sites, "site")) listed"
        if !report.unlisted.isEmpty {
            summary += "; \(report.unlisted.count) no longer listed, but not removed"
        }
        if report.problems.count > problemLimit {
            summary += "; \(report.problems.count) problems in the log of the container sync"
        }
        return NodeStatus.Check(name: checkName, summary: summary)
    }
}
