import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeTrust
import StatusModel
import Support

/// Finds the sites and clusters that still accept the client credentials of release 0.6.0.
package enum LegacyClientChecks {
    /// Checks this node's own site or cluster. Blocks.
    package static func findings(_ configuration: NodeConfiguration) -> [Finding] {
        if let profile = configuration.enrollment?.profile {
            guard let revocations = profile.clientRevocations,
                let secret = try? ClusterSecret.ofSite(profile.secret),
                !LegacyClientAuthority.accepted(secrets: [secret], revocations: revocations).isEmpty
            else { return [] }
            let command = "sudo edgenode site secure-clients \(profile.site.name)"
            return [warning(for: "a removed node of this site", run: "at the head office: " + command)]
        }
        let folder = ClusterDirectory(DataDirectory(configuration.node.dataDirectory))
        // Another check reports files that cannot be read.
        guard configuration.mode.cluster.list == nil, folder.isJoined,
            (try? folder.acceptsLegacyClients()) == true
        else { return [] }
        return [
            warning(
                for: "a removed member, or the holder of an old join token,",
                run: "on the node with the root key: sudo edgenode cluster secure-clients")
        ]
    }

    package static func warning(for party: String, run command: String) -> Finding {
        .warning(
            "client nodes",
            "the client credentials of release 0.6.0 are still accepted, so \(party) can admit and serve client nodes",
            "once all nodes and client nodes are upgraded and have connected, run \(command)")
    }
}
