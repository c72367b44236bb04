extension ProblemCatalog {
    static let cluster = Section(
        title: "Joining a cluster",
        codes: [
            .clusterCopiesIgnored, .clusterSeedsIgnored, .joinTokenAwaited, .joinTokenUnusable,
            .joinTokenIgnored,
        ])
}

extension ProblemCode {
    package static let clusterCopiesIgnored = ProblemCode(
        "cluster_copies_ignored", .warning,
        summary: "cluster.copies has no effect",
        text: "cluster.copies has no effect, because this node is not a member of a cluster",
        remedy: "create one with `edgenode cluster init --start`, or remove the key and restart the node")

    package static let clusterSeedsIgnored = ProblemCode(
        "cluster_seeds_ignored", .error,
        summary: "cluster.seeds has no effect",
        text: "cluster.seeds has no effect, because this node is not a member of a cluster",
        remedy: """
            run `edgenode cluster init --start` on one machine and the command that it prints on the others; \
            or set cluster.join_token_file or remove the seeds, then restart the node
            """)

    package static let joinTokenAwaited = ProblemCode(
        "join_token_awaited", .warning,
        summary: "the join token file does not exist yet",
        text: "cluster.seeds has no effect yet, because the token file {subject} does not exist",
        remedy: """
            copy it from another machine; for a new cluster, run on one machine: edgenode cluster init \
            --token-file {subject:shell}
            """)

    package static let joinTokenUnusable = ProblemCode(
        "join_token_unusable", .error,
        summary: "the join token cannot be used",
        text: "this node cannot join with the token in {subject}: {reason}",
        remedy: "it joins as soon as the file has a usable token")

    package static let joinTokenIgnored = ProblemCode(
        "join_token_ignored", .warning,
        summary: "the join token is for another cluster",
        text: "the token in {subject} has no effect, because this node is in another cluster",
        remedy: """
            replace the file with a token of this node's cluster, or delete it, and restart the node; \
            to move the node and its content to the token's cluster instead, run `sudo cat {subject:shell} | sudo edgenode join - --replace`
            """)
}
