import Glibc
import Gossip
import Logging
import NodeConfig
import NodeEnvironment
import Problems
import StatusReport
import Support

/// Tells a running node when it must restart to take part in a cluster: it has joined with a token file that
/// appeared after the start, or a command has asked for the restart.
package struct MembershipWatcher: Sendable {
    private static let checkName = "cluster"

    private let configuration: NodeConfiguration
    private let data: DataDirectory
    private let enrollment: ClusterEnrollment
    private let mayJoin: Bool
    private let hasStartupError: Bool
    private let logger: Logger

    /// Blocks.
    /// - Parameters:
    ///   - isInCluster: whether the node's cluster services are running.
    ///   - hasStartupError: whether a `ClusterStartupError` keeps them from running.
    package init(
        _ configuration: NodeConfiguration, key: NodeKey, isInCluster: Bool, hasStartupError: Bool,
        logger: Logger
    ) {
        self.configuration = configuration
        self.hasStartupError = hasStartupError
        self.logger = logger
        data = DataDirectory(configuration.node.dataDirectory)
        enrollment = ClusterEnrollment(folder: ClusterDirectory(data), key: key)
        // A restart does not help a member whose files are unusable.
        mayJoin = !isInCluster && !(hasStartupError && enrollment.folder.isJoined)
        report(configuration.membershipProblem)
    }

    /// The line for the node's status, if there is something to report.
    package static func check(in snapshot: ProblemRegistry.Snapshot) -> NodeStatus.Check? {
        guard let problem = snapshot[.check(checkName)].first else { return nil }
        let summary = problem.severity >= .error ? "not a member" : problem.description
        return NodeStatus.Check(name: checkName, summary: summary, problem: nil)
    }

    /// Returns false if the task is cancelled.
    package func waitForChange() async -> Bool {
        await FilePoller.wait { unlink(data.restartRequest) == 0 || mayJoin && joinWithTokenFile() }
    }

    /// Returns whether the node has become a member. Blocks.
    private func joinWithTokenFile() -> Bool {
        guard case .invitation(let file?) = configuration.mode.cluster,
            case .cluster(let token)? = try? JoinTokenFile(file)
        else {
            report(configuration.membershipProblem)
            return false
        }
        do throws(CommandFailure) {
            // The command that wrote the file may have made this node the first member.
            if !enrollment.folder.isJoined { try enrollment.join(token) }
            return true
        } catch {
            report(Problem(.joinTokenUnusable, subject: file, ["reason": error.message]))
            return false
        }
    }

    private func report(_ problem: Problem?) {
        // A startup error is a problem of its own.
        if !hasStartupError { logger.problems.set(problem, for: .check(Self.checkName)) }
    }
}
