extension ProblemCatalog {
    static let enrolledSite = Section(
        title: "Joining an enrolled site",
        codes: [
            .siteJoinFailed, .siteConfigurationInvalid, .enrollmentCorrupt, .siteFilesUnsaved,
            .siteParentReplaced, .siteLoginReplaced, .siteClusterExcluded, .siteRegistryBlocked,
            .siteModulesBlocked, .siteRegistryNameTaken, .siteModulesNeedRule, .sitePrivateContentUnshared,
            .neighborsUnreachable,
        ])
}

extension ProblemCode {
    package static let siteJoinFailed = ProblemCode(
        "site_join_failed", .error,
        summary: "the node cannot join its site",
        text: "failed to join the site; retrying: {reason}",
        remedy: """
            if the token has expired, is used up or was revoked, put a new one from the head office in \
            {subject}
            """)

    package static let siteConfigurationInvalid = ProblemCode(
        "site_configuration_invalid", .error,
        summary: "the node has joined a site, but cannot restart",
        text: "the node has joined a site, but its configuration is invalid: {reason}",
        remedy: "correct the configuration, and the node restarts by itself")

    package static let enrollmentCorrupt = ProblemCode(
        "enrollment_corrupt", .error,
        summary: "the node's enrollment is corrupt",
        text: "{subject}: is corrupt, so this node is cut off from its head office and its site",
        remedy: """
            to join again, run `edgenode site replace SITE --node NAME` at the head office, and the \
            printed command here
            """)

    package static let siteFilesUnsaved = ProblemCode(
        "site_files_unsaved", .warning,
        summary: "the site's certificate and credentials cannot be saved",
        text: "failed to update the site's certificate and credentials: {reason}",
        remedy: "free space on the disk of the data directory, or make it writable; the node keeps trying")

    package static let siteParentReplaced = ProblemCode(
        "site_parent_replaced", .warning,
        summary: "the node pulls from its head office without the site's login",
        text:
            "upstream.parent differs from the URLs of the site's head office, so pulls lack the site's login",
        remedy: "remove that setting, then reload the node")

    package static let siteLoginReplaced = ProblemCode(
        "site_login_replaced", .warning,
        summary: "a setting replaces the site's login",
        text: "{subject} replaces the site's login",
        remedy: "remove the parent's login from this node's settings, then reload the node")

    package static let siteClusterExcluded = ProblemCode(
        "site_cluster_excluded", .warning,
        summary: "a setting keeps the node out of its site's cluster",
        text: "{subject} keeps this node out of the site's cluster",
        remedy: "remove that setting, then restart the node")

    package static let siteRegistryBlocked = ProblemCode(
        "site_registry_blocked", .warning,
        summary: "a setting blocks the head office's registry",
        text: """
            registry.public = false blocks the head office's registry {subject}, which has no \
            [[registry.upstream]]
            """,
        remedy: "remove that setting, then reload the node",
        siteRemedy: """
            if edgenode site show {site:shell} lists that setting at the head office, unset it with edgenode \
            site config; otherwise remove it on the node, then reload the node
            """)

    package static let siteModulesBlocked = ProblemCode(
        "site_modules_blocked", .warning,
        summary: "a setting blocks the head office's modules",
        text: "\"off\" in go.upstreams blocks the head office's modules",
        remedy: "remove that setting, then reload the node",
        siteRemedy: """
            if edgenode site show {site:shell} lists that setting at the head office, unset it with edgenode \
            site config; otherwise remove it on the node, then reload the node
            """)

    package static let siteRegistryNameTaken = ProblemCode(
        "site_registry_name_taken", .warning,
        summary: "the node's own registry has the name of the head office's",
        text: """
            this node's own registry {subject} has the name of the head office's, so only the node's own \
            access rules grant its private content
            """,
        remedy: "rename that registry, or add an [[access.rule]] on this node, then reload the node")

    package static let siteModulesNeedRule = ProblemCode(
        "site_modules_need_rule", .warning,
        summary: "only the node's own rules grant the head office's modules",
        text: """
            this node has a login for a module proxy of its own, so only the node's own access rules grant \
            the head office's modules ({subject})
            """,
        remedy: "add an [[access.rule]] for them on this node, or remove that login, then reload the node")

    package static let sitePrivateContentUnshared = ProblemCode(
        "site_private_content_unshared", .warning,
        summary: "the node shares no private content with its site",
        text: """
            a private source of its own, such as a hosted registry or an upstream's login, keeps this node \
            from sharing private content with the site's other nodes
            """,
        remedy: "if the nodes should share it, move that source to the head office, then restart this node")

    package static let neighborsUnreachable = ProblemCode(
        "neighbors_unreachable", .warning,
        summary: "a node cannot reach other nodes of its site",
        text: "this node cannot reach {names}, so they share no content and no rollback",
        remedy:
            "start those nodes; if they are running, allow UDP and TCP between them, and run edgenode doctor",
        siteRemedy: """
            start those nodes; if they are running, allow UDP and TCP between them; edgenode site doctor \
            {site:shell} at the head office tests both
            """)
}
