import Gossip

extension NodeMode {
    /// How a node that runs alone gets into a cluster.
    package var standaloneRemedy: String {
        switch (site, cluster) {
        case (.corrupt(let failure), _): "\(failure)"
        case (.client, _), (.corruptClient, _): "it is a client node; run this command on a node of its site"
        case (.enrolled, .invitation), (.enrolled, .kubernetes):
            "remove cluster.revocation_max_age, which keeps it out of its site's cluster, and restart it"
        case (_, .kubernetes): "it joins the other pods once it can use their Secret; see `edgenode status`"
        default: "create one with `edgenode cluster init --start`, or join one with `edgenode join`"
        }
    }
}

/// The remedies that depend on how the cluster is formed.
extension NodeMode.Cluster {
    /// How this node becomes a member again, if its peers reject it.
    package var admissionRemedy: String {
        switch self {
        case .invitation: "\(leavingSteps), and join with the token"
        case .kubernetes: "remove node.key and cluster/ from the data directory, then delete this pod"
        case .memberList: "add this node's key to [[cluster.member]] on every member, and reload them"
        case .site(_, let name, _):
            "the nodes learn about each other from the head office; check `edgenode site show \(name)` there"
        }
    }

    /// How this node becomes a member again after a rejection. A new token does not help a revoked key.
    /// - Parameter reason: the text of the rejection, which may come from a peer.
    package func readmissionRemedy(after reason: String) -> String {
        guard case .invitation = self else { return admissionRemedy }
        if reason.contains(TrustError.expiryNotice) {
            return
                "copy the cluster's root key to cluster/root.key in the data directory of a member, and restart that "
                + "member without cluster.strict_expiry until it has renewed the certificates"
        }
        guard reason.contains(TrustError.revoked(serial: nil).description) else { return admissionRemedy }
        return "\(leavingSteps), delete node.key in its data directory, and join with the token"
    }

    /// The first steps of joining again by invitation.
    private var leavingSteps: String {
        "create a token with `edgenode cluster invite`, with this node's --zone and --role; then stop this node, "
            + (tokenFile == nil ? "" : "remove cluster.join_token_file from its configuration, ")
            + "run `edgenode cluster leave`"
    }

    /// How a cloned machine gets a key of its own.
    package var cloneRemedy: String {
        switch self {
        case .invitation: "remove node.key, identity.copy, cluster/ and tls/, then invite it to its zone"
        case .kubernetes: "remove node.key and cluster/, then delete its pod"
        case .memberList:
            "remove node.key and cluster/, then add its new key to [[cluster.member]] on every member"
        case .site: "run `edgenode join --new-key` with a new token"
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
        switch self {
        case .invitation, .kubernetes: "on the node with the root key, run: edgenode cluster trust"
        case .memberList:
            "add \"resolver\" to `roles` in the [[cluster.member]] table of each member to trust, on every member, and restart them"
        case .site: "the nodes of a site already trust each other"
        }
    }

    /// How to give this node a role.
    package func remedy(granting role: String, to node: String) -> String {
        switch self {
        case .invitation, .kubernetes: "run `edgenode cluster grant \(node) \(role)`"
        case .memberList:
            "add it to `roles` of this node's [[cluster.member]] on every member and restart them"
        case .site: "the nodes of a site have fixed roles, so use the head office for this"
        }
    }

    /// How to help a node that has found no peer.
    package var discoveryRemedy: String {
        let start = "start the other nodes; if one is running, allow UDP and TCP in the firewall"
        return switch self {
        case .invitation, .memberList: "\(start), and add its address to cluster.seeds"
        case .kubernetes: start
        case .site(_, let name, _):
            "\(start), and check its address with `edgenode site show \(name)` at the head office"
        }
    }

    /// What to do about a member of this node's zone that is not on its LAN.
    package var remoteMemberRemedy: String {
        let relocation =
            switch self {
            case .invitation, .kubernetes:
                "join it again with a token from edgenode cluster invite --zone SITE"
            case .memberList: "give it another zone in its [[cluster.member]] table on every member"
            case .site: "join it to a site of its own"
            }
        let remedy = "if it is at another site, \(relocation); otherwise connect it to this subnet"
        if case .site = self { return remedy }
        return "\(remedy), or use a named zone and a link of 200 Mbit/s and at most 5 ms"
    }

    /// Corrects the advice in a message about a refused node. Gossip and the handshake take a site's nodes for a member
    /// list, and pass a refusal on only as text, which may come from a peer of any release.
    package func correctingAdvice(in message: String) -> String {
        guard case .site = self else { return message }
        return message.replacing(
            TrustError.notListed.description,
            with:
                "its key is not in the member list, because it was removed from the site, or because the head "
                + "office has not announced it yet")
    }
}
