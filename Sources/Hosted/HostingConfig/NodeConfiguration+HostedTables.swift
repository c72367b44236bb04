import Gossip
import NodeConfig
import Replication

extension NodeConfiguration {
    package var hostedTables: HostedTables {
        HostedTables(registries: registry.hosted, modules: go.hosted, hasBucket: bucket.location != nil)
    }

    /// - Parameter key: the node's key, if it has one.
    package func hostedTables(of key: NodeID?) -> HostedTables {
        var tables = hostedTables
        tables.node = key.map { HostingNode($0, name: node.shownName) }
        return tables
    }
}
