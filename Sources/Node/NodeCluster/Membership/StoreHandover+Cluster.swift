import Gossip
import NodeConfig
import NodeEnvironment

extension StoreHandover {
    /// Reads the node's membership from its data directory. Blocks.
    package init(_ configuration: NodeConfiguration) {
        let cluster = ClusterDirectory(DataDirectory(configuration.node.dataDirectory))
        // A member list and the Secret of a chart's pods are part of the node's own configuration.
        guard configuration.mode.cluster.list == nil, cluster.isJoined, !cluster.isGenerated else {
            // A move that was interrupted has left neither cluster in place.
            let isMoving = configuration.mode.cluster.list == nil && cluster.next.isJoined
            self.init(configuration, membership: isMoving ? .unreadable : .absent)
            return
        }
        let root = try? ClusterMembership.read(cluster.membership).root
        self.init(
            configuration, membership: root.map { .member(cluster: "\(ClusterID(root: $0))") } ?? .unreadable)
    }
}
