import Problems

extension ProblemCatalog {
    static let hostedStore = Section(
        title: "Hosted content in the store",
        codes: [
            .replicaCorrupt, .replicaCorruptPeersAway, .onlyReplicaCorrupt, .queuedPushCorrupt,
            .uploadCorrupt,
        ])
}

extension ProblemCode {
    package static let replicaCorrupt = ProblemCode(
        "replica_corrupt", .event,
        summary: "a replica of hosted content was corrupt on disk",
        text: """
            {subject} was corrupt on disk ({reason}): it belongs to the hosted content {names}, which is repaired \
            from a peer or the bucket
            """,
        remedy: "if this recurs, replace the disk")

    package static let replicaCorruptPeersAway = ProblemCode(
        "replica_corrupt_peers_away", .event,
        summary: "hosted content was corrupt on disk while no other replica was reachable",
        text: """
            {subject} was corrupt on disk ({reason}): it belongs to the hosted content {names}, which is repaired \
            from a peer once one with a replica is reachable
            """,
        remedy: """
            if there is none, push or publish it again, or restore it from a backup with `edgenode restore DIR`; \
            if this recurs, replace the disk
            """)

    package static let onlyReplicaCorrupt = ProblemCode(
        "only_replica_corrupt", .event,
        summary: "the only replica of hosted content was corrupt on disk",
        text: """
            {subject} was corrupt on disk ({reason}): it belongs to the hosted content {names}, which has no other \
            replica
            """,
        remedy: """
            push or publish it again, or restore it from a backup with `edgenode restore DIR`; if this recurs, \
            replace the disk
            """)

    package static let queuedPushCorrupt = ProblemCode(
        "queued_push_corrupt", .event,
        summary: "a queued push was corrupt on disk",
        text: """
            {subject} was corrupt on disk ({reason}): it belongs to the queued push of {names}, which is not \
            replicated
            """,
        remedy: "push it again; if this recurs, replace the disk")

    package static let uploadCorrupt = ProblemCode(
        "upload_corrupt", .event,
        summary: "a part of an unfinished push was corrupt on disk",
        text: "{subject} was corrupt on disk ({reason}): it belongs to an unfinished push",
        remedy: "repeat that push; if this recurs, replace the disk")
}
