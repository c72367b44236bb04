import Problems
import Support
import Synchronization

/// Counts the node's present problems by their code.
package final class ProblemMetricsFamily: Metric {
    private struct Key: Hashable {
        let code: String
        let severity: Problem.Severity
    }

    private let problems = Mutex<[Problem]>([])

    package init() {}

    package func update(_ present: [Problem]) { problems.withLock { $0 = present } }

    package func render(into text: inout String) {
        let groups = Dictionary(grouping: problems.withLock { $0 }) {
            Key(code: $0.code, severity: $0.severity)
        }
        let sorted = groups.sorted { ($0.key.code, $0.key.severity) < ($1.key.code, $1.key.severity) }
        let series = sorted.map { key, group -> (labels: [(String, String)], value: Int?) in
            ([("code", key.code), ("severity", key.severity.rawValue)], group.count)
        }
        MetricText.family(
            "edgenode_problem",
            "Present problems with this code (docs/reference/problems.md). A code without any has no series.",
            series, into: &text)
    }
}
