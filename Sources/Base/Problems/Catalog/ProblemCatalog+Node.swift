extension ProblemCatalog {
    static let node = Section(
        title: "The node and its store",
        codes: [
            .nodeStopping, .storeUnreadable, .storeNotWritable, .contentUnavailableOffline, .zoneTooSmall,
            .cachedContentCorrupt, .standalone, .standaloneJoinFailed, .standaloneWrongKey, .nodeKeyShared,
            .peerKeyShared, .clusterCertificateExpiring, .tlsCertificateExpiring, .tlsCertificateExpired,
            .changedFilesNotLoaded, .credentialsRevoked, .registryRefusesAnonymous, .newBuildUndelivered,
            .unclassifiedAlarm,
        ])
}

extension ProblemCode {
    package static let nodeStopping = ProblemCode(
        "node_stopping", .fatal,
        summary: "the node is stopping",
        text: "the node is stopping",
        remedy: "wait until it has finished its responses",
        isPublic: true)

    package static let storeUnreadable = ProblemCode(
        "store_unreadable", .fatal,
        summary: "cannot read the store",
        text: "cannot read the store: {reason}",
        remedy:
            "look for disk errors in dmesg and in the node's log; a corrupt index is rebuilt automatically",
        siteRemedy: """
            a corrupt index is rebuilt automatically; to look for disk errors, run edgenode site logs {site:shell} \
            at the head office
            """)

    package static let storeNotWritable = ProblemCode(
        "store_not_writable", .error,
        summary: "new content is passed through without caching",
        text: "new content is passed through without caching: {reason}",
        remedy: """
            if the disk or the store is full, free disk space, remove pins, or raise store.capacity and \
            reload the node; otherwise repair the disk
            """,
        siteRemedy: """
            at the head office, run edgenode site doctor {site:shell} to check the disk; if it is sound and has room, run \
            edgenode site config {site:shell} --set store.capacity=SIZE
            """,
        isPublic: true)

    package static let registryRefusesAnonymous = ProblemCode(
        "registry_refuses_anonymous", .warning,
        summary: "Docker Hub refuses anonymous requests even for its official images",
        text: """
            {subject} refuses anonymous requests for its public repositories; cached images are served without \
            checking their tags
            """,
        remedy: """
            wait until the registry has recovered. To check tags meanwhile, add a login without private \
            repositories to its [[registry.upstream]], and an [[access.rule]] that grants the clients \
            "private" for oci/{subject}/*; to pass the refusal on to clients, set \
            registry.serve_when_refused = false. After either change, reload the node
            """)

    package static let newBuildUndelivered = ProblemCode(
        "new_build_undelivered", .warning,
        summary: "a tag has moved, but its registry does not deliver the new build",
        text:
            "{subject} has moved, but its previous build is served, because the new one cannot be fetched: {reason}",
        remedy: """
            wait until the registry delivers again; the node keeps trying. If its rate limit is exhausted, add a \
            login with a higher limit to its [[registry.upstream]], and reload the node
            """)

    package static let contentUnavailableOffline = ProblemCode(
        "content_unavailable_offline", .warning,
        summary: "images or modules in use cannot be pulled offline",
        text: "content in use cannot be pulled offline: {names}",
        remedy: """
            if the stores are full, raise store.capacity and reload the nodes; while the upstream is \
            reachable, run {commands}
            """
    )

    package static let zoneTooSmall = ProblemCode(
        "zone_too_small", .warning,
        summary: "the zone's stores have no room for the copies of the content in use",
        text: "the zone has no room for {copies} copies of the content in use: {size} have fewer",
        remedy: """
            raise store.capacity, and the disk if necessary, by {space} on each of {copies} nodes, and \
            reload them
            """)

    // MARK: corrupt content

    package static let cachedContentCorrupt = ProblemCode(
        "cached_content_corrupt", .event,
        summary: "cached content was corrupt on disk and was discarded",
        text: "content of {names} was corrupt on disk and was discarded ({subject}: {reason})",
        remedy: "it is fetched again on demand; if this recurs, replace the disk")

    // MARK: the cluster

    package static let standalone = ProblemCode(
        "standalone", .critical,
        summary: "a cluster member cannot use its files, and runs without its peers",
        text: "the node is running standalone: {reason}",
        remedy: """
            restore the file from a backup (the secret is the same on every member) and restart the node; a node \
            that was invited can also join again with a token from `edgenode cluster invite`
            """,
        siteRemedy:
            "make the node's data directory writable and restart the node, which then restores the file",
        isPublic: true)

    package static let standaloneJoinFailed = ProblemCode(
        "standalone_join_failed", .critical,
        summary: "the node could not join with its token file, and runs without peers",
        text: "the node is running standalone: {reason}",
        remedy: "it joins as soon as the file that cluster.join_token_file names has a usable token",
        isPublic: true)

    package static let standaloneWrongKey = ProblemCode(
        "standalone_wrong_key", .critical,
        summary: "the node's key is not the one that joined the site, so it runs without its peers",
        text: "the node is running standalone: {reason}",
        remedy: "run edgenode join again, with a new token from the head office",
        siteRemedy: """
            at the head office, run edgenode site replace {site:shell} --node {node:shell}, and then run the printed \
            command on that node
            """,
        isPublic: true)

    package static let nodeKeyShared = ProblemCode(
        "node_key_shared", .error,
        summary: "another machine uses this node's key",
        text: "this node's key is also used by another machine, at {addresses}",
        remedy: """
            on the copy, stop the node, and remove node.key, identity.copy, cluster/ and tls/ from the data \
            directory; then join it with a token from `edgenode cluster invite --zone ZONE`, with the \
            original's zone and any --role that it has, and start it. The problem ends ten minutes later, or \
            when this node restarts
            """,
        siteRemedy: """
            at the head office, run edgenode site token {site:shell}, and then run the printed command with \
            --new-key on the copy. The problem ends ten minutes later, or when this node restarts
            """,
        isPublic: true)

    package static let peerKeyShared = ProblemCode(
        "peer_key_shared", .error,
        summary: "two machines use the key of a peer",
        text: "the key {subject} is used by two machines, at {addresses}",
        remedy: """
            on the copy, stop the node, and remove node.key, identity.copy, cluster/ and tls/ from the data \
            directory; then join it with a token from `edgenode cluster invite --zone ZONE`, with the \
            original's zone and any --role that it has, and start it. The problem ends ten minutes later, or \
            when this node restarts
            """,
        siteRemedy: """
            at the head office, run edgenode site token {site:shell}, and then run the printed command with \
            --new-key on the copy. The problem ends ten minutes later, or when this node restarts
            """,
        isPublic: true)

    // MARK: certificates and files

    package static let clusterCertificateExpiring = ProblemCode(
        "cluster_certificate_expiring", .warning,
        summary:
            "`cluster.strict_expiry` is set, and the node's cluster certificate expires within 30 days or has expired",
        text: "the validity of this node's cluster certificate ends on {day}",
        remedy: """
            copy the cluster's root key to cluster/root.key in the data directory of a running member, which then renews \
            the certificates; if the day has passed, also restart that member without cluster.strict_expiry until it has
            """,
        isPublic: true)

    package static let tlsCertificateExpiring = ProblemCode(
        "tls_certificate_expiring", .warning,
        summary: "the node's TLS certificate expires within 14 days",
        text: "the TLS certificate expires soon, on {day}",
        remedy: """
            install a new one at tls.certificate_file; without that setting, the node renews it as soon as it reaches \
            the issuer
            """,
        isPublic: true)

    package static let tlsCertificateExpired = ProblemCode(
        "tls_certificate_expired", .error,
        summary: "the node's TLS certificate has expired",
        text: "the TLS certificate expired on {day}, so clients reject it",
        remedy: """
            if the node's clock is correct, install a new one at tls.certificate_file; without that setting, the node \
            renews it as soon as it reaches the issuer
            """,
        isPublic: true)

    package static let changedFilesNotLoaded = ProblemCode(
        "changed_files_not_loaded", .critical,
        summary: "changed certificates or credentials could not be loaded",
        text: """
            failed to reload changed files ({subject}), so their previous contents stay active, except for removed \
            credentials: {reason}
            """,
        remedy: "correct the file; the node loads it within seconds, or when you run edgenode reload")

    package static let credentialsRevoked = ProblemCode(
        "credentials_revoked", .event,
        summary: "users or tokens were revoked although the configuration could not be reloaded",
        text:
            "revoked the users and tokens whose credentials were removed, changed or are unreadable: {names}",
        remedy: "new credentials apply only after a successful reload; run edgenode config check",
        siteRemedy: """
            new credentials apply only after a successful reload; at the head office, run edgenode site doctor \
            {site:shell}
            """)

    // MARK: without a code of their own

    package static let unclassifiedAlarm = ProblemCode(
        "unclassified_alarm", .event,
        summary: "a critical message was logged",
        text: "{reason}",
        remedy: "see the node's log",
        siteRemedy: "at the head office, run edgenode site logs {site:shell}")
}
