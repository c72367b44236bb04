import Problems

extension ProblemCatalog {
    static let link = Section(
        title: "The link to the head office",
        codes: [
            .parentRefusesLogin, .parentRefusesReports, .reportsNotRouted, .parentTakesNoReports,
            .reportsThroughNeighbor, .nodesDisagree,
            .rolloutNotRelayed, .relayedSignerUntrusted, .profileNotApplied, .addressUncertified,
            .certificateRejected, .settingsReverted, .settingsInvalid, .settingsIgnored,
        ])
}

extension ProblemCode {
    package static let parentRefusesLogin = ProblemCode(
        "parent_refuses_login", .error,
        summary: "a parent does not accept the node's login",
        text: "the parent {subject} refuses this node's reports: {reason}",
        remedy: """
            set upstream.parent_token_file to a token of the parent that has the role viewer, then reload \
            the node
            """,
        siteRemedy: """
            at the head office, run edgenode fleet, which lists the nodes that it refuses after a restore; \
            a node that was removed must join again with a new token
            """)

    package static let parentRefusesReports = ProblemCode(
        "parent_refuses_reports", .error,
        summary: "a parent does not admit the node",
        text: "the parent {subject} refuses this node's reports: {reason}",
        remedy:
            "run edgenode fleet on the parent to see the nodes that it knows and those that wait to be admitted"
    )

    package static let reportsNotRouted = ProblemCode(
        "reports_not_routed", .error,
        summary: "reports get a response that is not the parent's reply",
        text: "the parent {subject} refuses this node's reports: {reason}",
        remedy:
            "check that the parent runs, and that every proxy or ingress on the way passes /api/v1/ on to it")

    package static let parentTakesNoReports = ProblemCode(
        "parent_takes_no_reports", .warning,
        summary: "a parent has never answered a report",
        text: "the parent {subject} does not take reports, so no rollout arrives from it: {reason}",
        remedy: """
            upgrade the parent, or let the proxy in front of it pass /api/v1/ on; if this node needs no \
            rollouts, set fleet.report = false and reload the node
            """)

    package static let reportsThroughNeighbor = ProblemCode(
        "reports_through_neighbor", .warning,
        summary: "a node reaches the head office only through another node of its site",
        text: """
            this node cannot reach the head office; it follows the site's other nodes, which pass its reports on, \
            but gets no new settings
            """,
        remedy: "check its gateway, DNS, firewall and proxy with edgenode doctor on that node",
        siteRemedy: "to find the cause, run edgenode site doctor {site:shell}",
        isPublic: true)

    package static let nodesDisagree = ProblemCode(
        "nodes_disagree", .warning,
        summary: "a node has long served another revision than the other nodes of its site",
        text:
            "this node has not switched to revision {revision} of rollout {subject}, which {neighbor} serves",
        remedy: "edgenode status on that node shows what it waits for",
        siteRemedy: """
            edgenode rollout status {subject:shell} shows what it waits for, and edgenode site logs {site:shell} \
            why it does not follow a rollback
            """)

    package static let rolloutNotRelayed = ProblemCode(
        "rollout_not_relayed", .error,
        summary: "a regional parent cannot pass a rollout on",
        text: "rollout {subject} is not passed on to this node's sites: {reason}",
        remedy:
            "check that the head office lets this node pull all of the rollout's content; the node keeps trying"
    )

    package static let relayedSignerUntrusted = ProblemCode(
        "relayed_signer_untrusted", .error,
        summary: "a regional parent does not trust the signer of a rollout",
        text: "rollout {subject} is not passed on to this node's sites: the signer is not trusted",
        remedy: """
            if {signer} is the head office's key, add it to fleet.trusted_keys on this node and reload it, \
            or in a cluster grant it the cluster role rollout
            """)

    package static let profileNotApplied = ProblemCode(
        "profile_not_applied", .error,
        summary: "the site's new profile is not applied",
        text: "failed to apply the site's new profile: {reason}",
        remedy: "the node keeps trying; if the problem lasts, run edgenode doctor",
        siteRemedy: """
            the node keeps trying; if the problem lasts, run edgenode site doctor {site:shell} at the head office
            """)

    package static let addressUncertified = ProblemCode(
        "address_uncertified", .error,
        summary: "the node's certificate lacks its address",
        text: "the node has moved to another network, and clients reject its certificate at {subject}",
        remedy: "at the head office, add the address with edgenode site set --certificate-name",
        siteRemedy:
            "at the head office, run: edgenode site set {site:shell} --certificate-name {subject:shell}")

    package static let certificateRejected = ProblemCode(
        "certificate_rejected", .error,
        summary: "a client does not trust the site's reissued CA",
        text:
            "the client {client} rejected the certificate for {subject}, which needs the site's reissued CA",
        remedy: "run the client setup command there again (on the node, sudo edgenode tls show prints it)",
        siteRemedy: """
            run there the setup command, with the pin and a node's address \
            from the head office's edgenode site show {site:shell}
            """)

    package static let settingsReverted = ProblemCode(
        "settings_reverted", .error,
        summary: "the head office's settings have failed",
        text: "went back to the previous settings, because the head office's new ones failed: {reason}",
        remedy: "at the head office, correct or unset them with edgenode site config; the node keeps trying",
        siteRemedy: """
            at the head office, list them with edgenode site show {site:shell}, \
            and correct or unset the wrong one with edgenode site config
            """)

    package static let settingsInvalid = ProblemCode(
        "settings_invalid", .error,
        summary: "the head office's settings conflict with the node's own",
        text: "the head office's settings are invalid on this node: {reason}",
        remedy: "at the head office, correct or unset them with edgenode site config",
        siteRemedy: """
            at the head office, list them with edgenode site show {site:shell}, \
            and correct or unset that key with edgenode site config
            """)

    package static let settingsIgnored = ProblemCode(
        "settings_ignored", .error,
        summary: "some distributed settings are ignored",
        text: "some distributed settings are ignored: {reason}",
        remedy: """
            at the head office, correct that key where it is set: \
            with edgenode site config, or in the file for edgenode rollout create --settings
            """)
}
