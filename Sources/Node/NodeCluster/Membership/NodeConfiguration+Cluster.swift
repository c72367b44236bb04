import Gossip
import NodeConfig
import NodeEnvironment
import Support

extension NodeConfiguration {
    /// Whether the node has a member list or has joined a cluster. Blocks.
    package var isClusterMember: Bool {
        mode.cluster.list != nil || ClusterDirectory(DataDirectory(node.dataDirectory)).isJoined
    }
}

extension NodeMode.Cluster {
    /// Blocks.
    package func readSecret(of list: NodeMode.MemberList) throws(CommandFailure) -> ClusterSecret {
        do { return try ClusterDirectory.readSecret(list.secretFile) } catch {
            guard case .site = self else { throw error }
            throw CommandFailure(
                error.status,
                "\(error.message); to recreate the file, restart the node once its disk is writable")
        }
    }
}
