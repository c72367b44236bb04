import Glibc
import StatusReport
import Support

/// The result of applying the chart's values and Secret, which the sidecar leaves for the node's status.
package struct HeadOfficeReport: Codable, Equatable, Sendable {
    /// The file that `HEAD_OFFICE_REPORT` names, or nil outside the pod of a head office.
    package static let file = getenv("HEAD_OFFICE_REPORT").map { StateFile(String(cString: $0)) }

    var sites = 0
    /// The sites that were removed from the values, and are still in the inventory.
    var unlisted: [String] = []
    package var problems: [String] = []

    package init(sites: Int = 0) { self.sites = sites }

    /// For the sidecar's log.
    package var warnings: [String] {
        problems
            + unlisted.map {
                "the site \($0) is no longer in the values, but keeps its access; to end that, run: edgenode site remove \($0)"
            }
    }

    /// Returns nil outside the pod of a head office.
    package static func check() async -> NodeStatus.Check? {
        guard let file else { return nil }
        guard let report = try? await file.load(Self.self) else {
            return NodeStatus.Check(
                name: "values", summary: "not applied yet",
                problem: "the chart's values are not applied yet; see the log of the container sync")
        }
        var summary = "\(pluralize(report.sites, "site")) listed"
        if !report.unlisted.isEmpty {
            summary += "; \(report.unlisted.count) no longer listed, but not removed"
        }
        let others =
            report.problems.count > 1
            ? " (\(report.problems.count - 1) more in the log of the container sync)" : ""
        return NodeStatus.Check(
            name: "values", summary: summary,
            problem: report.problems.first.map { "the chart's values: \($0)\(others)" })
    }
}
