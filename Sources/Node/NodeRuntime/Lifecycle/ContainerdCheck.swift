import ContainerdConfig
import Logging
import Problems
import StatusReport
import Support

/// Shows the report of the pod's sidecar in the node's status. It does nothing unless the pod configures containerd.
enum ContainerdCheck {
    private static let name = "containerd"
    /// With these problems, containerd may well be configured.
    private static let unknownStates: [ProblemCode] = [
        .containerdUnreported, .containerdReportStale, .containerdHostsUnreadable,
    ]

    static func watch(_ logger: Logger) {
        guard let path = ContainerdReport.path else { return }
        logger.problems.watch(.check(name)) {
            let problems = try? await StateFile.onThread { ContainerdReport.currentProblems(in: path) }
            return problems ?? [Problem(.containerdUnreported, subject: path)]
        }
    }

    static func check(in snapshot: ProblemRegistry.Snapshot) -> NodeStatus.Check? {
        guard ContainerdReport.path != nil else { return nil }
        return NodeStatus.Check(name: name, summary: summary(of: snapshot[.check(name)]), problem: nil)
    }

    private static func summary(of problems: [Problem]) -> String {
        if problems.errors.isEmpty { return "configured to pull through edgenode" }
        let isUnknown = problems.contains { unknownStates.contains(where: $0.has) }
        return isUnknown ? "unknown" : "not fully configured"
    }
}
