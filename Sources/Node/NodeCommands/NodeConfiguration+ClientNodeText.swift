import NodeCluster
import NodeConfig
import NodeEnvironment

extension NodeConfiguration {
    /// The lines that tell how to set up the machines that have the package. Blocks.
    var packageClientInstructions: [String] {
        let own = [
            "", "To configure docker, containerd, podman and go on this machine, run:",
            "  sudo edgenode clients configure",
        ]
        let start = "To set up tills, runners and laptops with the package, get a client token"
        if let site = siteProfile?.site.name {
            return own + ["\(start) at the head office:", "  sudo edgenode site token \(site) --client"]
        }
        // A list of members has no way to remove a client node.
        guard mode.cluster.list == nil, !mode.isClientNode else { return own }
        let isMember = ClusterDirectory(DataDirectory(node.dataDirectory)).isJoined
        let creation = isMember ? [] : ["  sudo edgenode cluster init --start"]
        return own + ["\(start) here:"] + creation + ["  sudo edgenode cluster invite --client"]
    }
}
