extension NodeMode {
    /// How a node that runs alone gets into a cluster.
    package var standaloneRemedy: String {
        switch (site, cluster) {
        case (.corrupt(let failure), _): "\(failure)"
        case (_, .kubernetes): "it joins the other pods once it can use their Secret; see `edgenode status`"
        default: "create one with `edgenode cluster init --start`, or join one with `edgenode join`"
        }
    }
}

/// The remedies that depend on how the cluster is formed.
extension NodeMode.Cluster {
    /// How this node becomes a member again, if its peers reject it or its certificate expires.
    package var admissionRemedy: String {
        switch self {
        case .invitation:
            "create a token with `edgenode cluster invite`; then stop this node, run `edgenode cluster leave`, and join with the token"
        case .kubernetes: "remove node.key and cluster/ from the data directory, then delete this pod"
        case .memberList: "add this node's key to [[cluster.member]] on every member, and reload them"
        case .site(_, let name, _):
            "the nodes learn about each other from the head office; check `edgenode site show \(name)` there"
        }
    }

    /// How a cloned machine gets a key of its own.
    package var cloneRemedy: String {
        switch self {
        case .invitation: "remove node.key and cluster/, then invite it again"
        case .kubernetes: "remove node.key and cluster/, then delete its pod"
        case .memberList:
            "remove node.key and cluster/, then add its new key to [[cluster.member]] on every member"
        case .site: "join again with a new token"
        }
    }

    /// How to replace the cluster's secret.
    package var rotationRemedy: String {
        switch self {
        case .invitation, .kubernetes: "run `edgenode cluster rotate` on a node that has the root key"
        case .memberList: "replace cluster.secret_file on every member, and restart them"
        case .site(_, let name, _):
            "to replace the site's secret and CA, run `edgenode site remove \(name)` and `edgenode site add \(name)` "
                + "with the site's settings at the head office, then join each node with the new token"
        }
    }

    /// How the members of a zone come to trust each other.
    package var trustRemedy: String {
        list == nil
            ? "on the node with the root key, run: edgenode cluster trust"
            : "add \"resolver\" to `roles` in the [[cluster.member]] table of each member to trust, on every member, and restart them"
    }

    /// How to give this node a role. The nodes of a site need a member list of their own for that.
    package func remedy(granting role: String, to node: String) -> String {
        list == nil
            ? "run `edgenode cluster grant \(node) \(role)`"
            : "add it to `roles` of this node's [[cluster.member]] on every member and restart them"
    }
}
