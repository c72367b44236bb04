extension ProblemCatalog {
    package static let hostedHealth = Section(
        title: "The health of hosted content", topic: "hosting",
        codes: [
            .hostedContentMissing, .hostedContentUnavailable, .hostedContentUnderReplicated,
            .hostedContentUnconfigured, .bucketContentUnconfigured, .hostedLogUnwritable, .upstreamLostPush,
        ])
}

// MARK: content and replicas

extension ProblemCode {
    package static let hostedContentMissing = ProblemCode(
        "hosted_content_missing", .critical,
        summary: "hosted content is missing",
        text: "hosted content is missing: {names}",
        remedy: "push or publish it again, or restore it from a backup with `edgenode restore DIR`")

    package static let hostedContentUnavailable = ProblemCode(
        "hosted_content_unavailable", .error,
        summary: "hosted content is on no reachable node",
        text: "hosted content is on no reachable node: {names}",
        remedy: """
            start or reconnect the other nodes; if they are lost, push or publish it again, or restore it \
            from a backup with `edgenode restore DIR`
            """)

    package static let hostedContentUnderReplicated = ProblemCode(
        "hosted_content_under_replicated", .warning,
        summary: "hosted content has too few replicas",
        text: "hosted content has too few replicas: {names}",
        remedy: """
            if this persists, check that enough nodes are running with the same table, the cluster role \
            `private` and free space
            """)

    package static let hostedContentUnconfigured = ProblemCode(
        "hosted_content_unconfigured", .warning,
        summary: "hosted content has no table in the configuration",
        text: "hosted content is kept, but has no [[registry.hosted]] or [[go.hosted]] table: {names}",
        remedy: """
            restore the table (`edgenode restore` brings back a lost conf.d/setup.toml); only if the \
            content is obsolete, delete it with `edgenode rm --yes NAME`
            """)

    package static let bucketContentUnconfigured = ProblemCode(
        "bucket_content_unconfigured", .warning,
        summary: "content in the bucket has no table in the configuration",
        text: "hosted content is kept, but has no [[registry.hosted]] or [[go.hosted]] table: {names}",
        remedy: """
            it is in the bucket, where other nodes may use it; add the table, or check bucket.url and \
            `edgenode bucket owners`
            """)

    package static let hostedLogUnwritable = ProblemCode(
        "hosted_log_unwritable", .critical,
        summary: "the log of hosted content cannot be written",
        text: """
            cannot write the log of hosted content: {reason}. Changes from peers are kept in memory, and \
            this node does not count as a replica of them
            """,
        remedy: "free disk space or repair the disk")

    package static let upstreamLostPush = ProblemCode(
        "upstream_lost_push", .event,
        summary: "the node that hosts a tag has lost its last push",
        text: """
            {upstream} has lost the last push of {subject}, as after a restore from a backup. This node \
            keeps the tag at {digest}
            """,
        remedy: "push it there again, or run `edgenode rm {subject:shell}` here to accept the older state",
        siteRemedy: """
            push it there again; to return the site to the older image, create a rollout that contains the \
            tag
            """)
}
