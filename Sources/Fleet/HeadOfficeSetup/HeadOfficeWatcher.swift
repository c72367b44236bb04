import Glibc
import NodeCluster
import NodeEnvironment
import Support

/// Tells a node without a cluster when a command has made it one of several head office nodes.
package struct HeadOfficeWatcher: Sendable {
    private let data: DataDirectory

    package init(_ data: DataDirectory) { self.data = data }

    /// Returns false if the task is cancelled.
    package func waitForCluster() async -> Bool {
        await FilePoller.wait { [data] in
            access(NodeInvitations.path(in: data), F_OK) == 0 && ClusterDirectory(data).isJoined
        }
    }
}
