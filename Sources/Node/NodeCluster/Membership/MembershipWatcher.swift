import Glibc
import Gossip
import Logging
import NodeConfig
import NodeEnvironment
import StatusReport
import Support

/// Tells a running node when it must restart to take part in a cluster: it has joined with a token file that
/// appeared after the start, or a command has asked for the restart.
package struct MembershipWatcher: Sendable {
    private let notice = Watched<MembershipNotice?>(nil)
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
        (self.configuration, self.hasStartupError, self.logger) = (configuration, hasStartupError, logger)
        data = DataDirectory(configuration.node.dataDirectory)
        enrollment = ClusterEnrollment(folder: ClusterDirectory(data), key: key)
        // A restart does not help a member whose files are unusable.
        mayJoin = !isInCluster && !(hasStartupError && enrollment.folder.isJoined)
        report(configuration.membershipNotice)
    }

    /// The line for the node's status, if there is something to report.
    package var check: NodeStatus.Check? {
        notice.value.map {
            NodeStatus.Check(
                name: "cluster", summary: $0.isProblem ? "not a member" : "\($0)",
                problem: $0.isProblem ? "\($0)" : nil)
        }
    }

    /// Returns false if the task is cancelled.
    package func waitForChange() async -> Bool {
        await PeriodicTask.run {
            let hasChanged = try? await StateFile.onThread {
                unlink(data.restartRequest) == 0 || mayJoin && joinWithTokenFile()
            }
            return hasChanged == true ? nil : .seconds(2)
        }
        return !Task.isCancelled
    }

    /// Returns whether the node has become a member. Blocks.
    private func joinWithTokenFile() -> Bool {
        guard case .invitation(let file?) = configuration.mode.cluster,
            case .cluster(let token)? = try? JoinTokenFile(file)
        else {
            report(configuration.membershipNotice)
            return false
        }
        do throws(CommandFailure) {
            // The command that wrote the file may have made this node the first member.
            if !enrollment.folder.isJoined { try enrollment.join(token) }
            return true
        } catch {
            report(.failedJoin(with: file, error.message))
            return false
        }
    }

    private func report(_ next: MembershipNotice?) {
        // The status and the log already have a startup error.
        guard !hasStartupError, next != notice.value else { return }
        notice.update { $0 = next }
        if let next { logger.warning("\(next)") }
    }
}
