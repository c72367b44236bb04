import Problems

extension ProblemCatalog {
    static let hosting = Section(
        title: "Hosted content", topic: "hosting",
        codes: [
            .hostedLogCorrupt, .hostedLogTruncated, .tagConflict, .versionConflict, .protectedContentRestored,
            .requireReplicasWithoutEffect, .replicasWithoutCluster, .replicasWithoutRole,
            .replicasWithoutListedRole, .ageLimitOnHostedImages, .ageLimitOnHostedModules,
            .hostedSpaceWithoutRetention, .hostedSpaceWithoutExpiry, .hostedSpaceDespiteRetention,
            .retentionRulesDiffer, .retentionPausedByPeer, .retentionDeletionUnconfirmed,
            .retentionPeriodUnconfirmed, .retentionSitesUnknown, .bucketUnavailable, .bucketWriteFailed,
            .bucketWithoutOwner, .bucketReadOnly, .bucketUnrelated, .bucketOwnershipLost,
            .bucketOwnershipShared, .bucketLogCorrupt, .bucketObjectsExpired, .bucketLogIncomplete,
            .bucketRecordsRewritten, .bucketRecordsLost, .bucketLifecycleRule, .queuedPushRefused,
            .queuedPushStalled, .webhookFailing, .webhookQueueFull, .webhookQueueUnwritable,
            .webhookQueueCorrupt, .webhookEventLost,
        ])
}

extension ProblemCode {
    package static let hostedLogCorrupt = ProblemCode(
        "hosted_log_corrupt", .event,
        summary: "the log of hosted content was corrupt",
        text: """
            the log of hosted content is corrupt: {bytes} bytes are unreadable. Names are recovered from \
            the index and from peers, but a deletion may be undone
            """,
        remedy: "check the disk, run `edgenode verify` and repeat the recent deletions")

    package static let hostedLogTruncated = ProblemCode(
        "hosted_log_truncated", .event,
        summary: "the log of hosted content has lost its end",
        text: """
            the log of hosted content has lost its end (missing records: {records}). Names are recovered \
            from the index and from peers, but a deletion may be undone
            """,
        remedy: "check the disk, run `edgenode verify` and repeat the recent deletions")

    package static let tagConflict = ProblemCode(
        "tag_conflict", .event,
        summary: "a tag was pushed to two nodes that could not reach each other",
        text: """
            tag conflict: {subject} was pushed to two nodes that could not reach each other, or before and \
            after a node was reverted, and now points to {kept}; the superseded image is still available \
            by its digest {lost}
            """,
        remedy: "if that image is the right one, push it again")

    package static let versionConflict = ProblemCode(
        "version_conflict", .event,
        summary: "a module version was published with two different contents",
        text: """
            version conflict: {subject} was published with different contents to two nodes that could not \
            reach each other, or before and after a node was reverted. All nodes now serve {kept}
            """,
        remedy: "builds that recorded {lost} fail, so publish a new version")

    package static let protectedContentRestored = ProblemCode(
        "protected_content_restored", .event,
        summary: "the deletion or replacement of protected content was undone",
        text: """
            undid the deletion or replacement of protected content: {names}. Another node changed it \
            without knowing that it is pinned, in use or immutable
            """,
        remedy: "to delete it, remove the protection first")

    package static let requireReplicasWithoutEffect = ProblemCode(
        "require_replicas_without_effect", .warning,
        summary: "require_replicas has no effect",
        text: "{subject}: require_replicas has no effect with replicas = 1",
        remedy: "raise replicas, or remove require_replicas, then reload the node")

    package static let replicasWithoutCluster = ProblemCode(
        "replicas_without_cluster", .warning,
        summary: "hosted content cannot be replicated without a cluster",
        text: """
            {subject} has replicas = {replicas}, but this node is not in a cluster, so pushes are stored \
            only on this node (with require_replicas, every push is refused)
            """,
        remedy: """
            form one with `edgenode cluster init --start --share-private` and the command that it prints, \
            join one with `edgenode join --start`, or set replicas = 1 and reload the node
            """,
        siteRemedy: """
            add a node to the site with a token from edgenode site token {site:shell}, or set replicas = 1 \
            and reload the node
            """)

    package static let replicasWithoutRole = ProblemCode(
        "replicas_without_role", .warning,
        summary: "hosted content cannot be replicated, because the node's certificate lacks a cluster role",
        text: """
            {subject} has replicas = {replicas}, but this node lacks the cluster role `private`, so pushes \
            are stored only on this node (with require_replicas, every push is refused)
            """,
        remedy: """
            run `edgenode cluster grant NODE private` on the node that has the root key, or set replicas = 1 \
            and reload the node
            """)

    package static let replicasWithoutListedRole = ProblemCode(
        "replicas_without_listed_role", .warning,
        summary: """
            hosted content cannot be replicated, because the node's entry in the member list lacks a \
            cluster role
            """,
        text: """
            {subject} has replicas = {replicas}, but this node lacks the cluster role `private`, so pushes \
            are stored only on this node (with require_replicas, every push is refused)
            """,
        remedy: """
            add it to `roles` of this node's [[cluster.member]] on every member and restart them, or set \
            replicas = 1 and reload the node
            """,
        siteRemedy: "set replicas = 1 and reload the node")

    package static let ageLimitOnHostedImages = ProblemCode(
        "age_limit_on_hosted_images", .warning,
        summary: "an age limit matches only hosted images",
        text: "store.max_unused: \"{subject}\" has no effect, because it matches only hosted content",
        remedy: "use [[registry.hosted.retention]] or expire_untagged instead, then reload the node")

    package static let ageLimitOnHostedModules = ProblemCode(
        "age_limit_on_hosted_modules", .warning,
        summary: "an age limit matches only hosted modules",
        text: "store.max_unused: \"{subject}\" has no effect, because it matches only hosted content",
        remedy: "remove the pattern, reload the node, and delete old versions with `edgenode rm --yes NAME`")

    package static let hostedSpaceWithoutRetention = ProblemCode(
        "hosted_space_without_retention", .error,
        summary: "hosted images fill the store, and no retention rule deletes old tags",
        text: "hosted images fill the store, and old releases stay until they are deleted",
        remedy: """
            add the lines `[[registry.hosted.retention]]` and `keep_last = {tags}` after the \
            [[registry.hosted]] table of {subject} (`edgenode setup` writes it to conf.d/setup.toml), then \
            run `edgenode reload` and `edgenode retention --yes`, or enlarge the store
            """)

    package static let hostedSpaceWithoutExpiry = ProblemCode(
        "hosted_space_without_expiry", .error,
        summary: "hosted images fill the store, and untagged images do not expire",
        text: "hosted images fill the store, and old releases stay until they are deleted",
        remedy: """
            add `expire_untagged = "1h"` to the [[registry.hosted]] table of {subject} (`edgenode setup` \
            writes it to conf.d/setup.toml) and run `edgenode reload`, so that retention deletes the \
            images whose tags have moved; or delete images with `edgenode rm`, or enlarge the store
            """)

    package static let hostedSpaceDespiteRetention = ProblemCode(
        "hosted_space_despite_retention", .error,
        summary: "hosted images fill the store, because retention keeps too many",
        text: "hosted images fill the store, and old releases stay until they are deleted",
        remedy: """
            make the retention rules or expire_untagged of {subject} keep fewer images, then run `edgenode \
            reload` and `edgenode retention --yes`, or enlarge the store
            """)

    package static let retentionRulesDiffer = ProblemCode(
        "retention_rules_differ", .warning,
        summary: "the nodes of a registry have different retention rules",
        text: """
            retention is paused in {subject}, because the rules or immutable_tags of {nodes} differ from \
            this node's
            """,
        remedy: """
            give all nodes the same settings, or if a node is gone for good, run `edgenode retention \
            --forget NODE`
            """)

    package static let retentionPausedByPeer = ProblemCode(
        "retention_paused_by_peer", .critical,
        summary: "a retention run has skipped repositories, because the nodes have different rules",
        text: """
            retention is paused in {repositories}: the retention rules or immutable_tags of {nodes} differ \
            from this node's
            """,
        remedy: """
            give all nodes the same settings, or if a node is gone for good, run `edgenode retention \
            --forget NODE`
            """)

    package static let retentionDeletionUnconfirmed = ProblemCode(
        "retention_deletion_unconfirmed", .critical,
        summary: "retention waits for the confirmation of a large deletion",
        text: """
            retention is paused in {repositories}: the rules would delete {deleted} of its {total} images
            """,
        remedy: "check with `edgenode retention --dry-run`, and confirm with `edgenode retention --yes`")

    package static let retentionPeriodUnconfirmed = ProblemCode(
        "retention_period_unconfirmed", .critical,
        summary: "retention waits for the confirmation of a period in minutes",
        text: """
            retention is paused in {repositories}: a period is in minutes, which may have been meant as \
            months
            """,
        remedy: "check with `edgenode retention --dry-run`, and confirm with `edgenode retention --yes`")

    package static let retentionSitesUnknown = ProblemCode(
        "retention_sites_unknown", .critical,
        summary: "retention cannot tell which sites have reported since a restore",
        text: "retention is paused in {repositories}: {file} is corrupt or unreadable",
        remedy: "remove it once `edgenode fleet` shows that all sites have reported since the restore")

    package static let bucketUnavailable = ProblemCode(
        "bucket_unavailable", .error,
        summary: "the bucket is unavailable",
        text: "{reason}",
        remedy: "run `edgenode doctor`, which tests the access to the bucket",
        siteRemedy: "at the head office, run edgenode site doctor {site:shell}")

    package static let bucketWriteFailed = ProblemCode(
        "bucket_write_failed", .error,
        summary: "changes cannot be saved in the bucket",
        text: "{reason}",
        remedy: "run `edgenode doctor`, which tests the access to the bucket",
        siteRemedy: "at the head office, run edgenode site doctor {site:shell}")

    package static let bucketWithoutOwner = ProblemCode(
        "bucket_without_owner", .error,
        summary: "the bucket has no owner",
        text: "{subject} has no owner, so this node deletes nothing there",
        remedy: """
            if its content is this node's to change, run `edgenode bucket attach`; otherwise use another \
            prefix in bucket.url
            """)

    package static let bucketReadOnly = ProblemCode(
        "bucket_read_only", .error,
        summary: "the bucket belongs to another node or cluster",
        text: "{subject} belongs to another node or cluster, so this node only reads it",
        remedy: """
            if its content is this node's to change, run `edgenode bucket attach`; otherwise use another \
            prefix in bucket.url
            """)

    package static let bucketUnrelated = ProblemCode(
        "bucket_unrelated", .error,
        summary: "the bucket belongs to another node or cluster with other content",
        text: """
            {subject} belongs to another node or cluster with other content, so this node does not use it
            """,
        remedy: """
            if its content is this node's to change, run `edgenode bucket attach`; otherwise use another \
            prefix in bucket.url
            """)

    package static let bucketOwnershipLost = ProblemCode(
        "bucket_ownership_lost", .event,
        summary: "the node was removed from the owners of its bucket",
        text: "this node no longer owns {subject}, so it only reads it",
        remedy: """
            if its content is this node's to change, run `edgenode bucket attach`; otherwise use another \
            prefix in bucket.url
            """)

    package static let bucketOwnershipShared = ProblemCode(
        "bucket_ownership_shared", .event,
        summary: "an upgraded node has become a second owner of its bucket",
        text: """
            this upgraded node now owns {subject} together with another node or cluster, and its deletions \
            apply to both
            """,
        remedy: "if they should not share content, run `edgenode bucket detach {owner:shell}`")

    package static let bucketLogCorrupt = ProblemCode(
        "bucket_log_corrupt", .error,
        summary: "a segment of the bucket's log is corrupt",
        text: "{subject}/{key} is corrupt, so names may be missing and garbage collection is off",
        remedy: """
            run `edgenode verify` on the owners, which write their records again, or restore a backup, and \
            then run `edgenode bucket accept-loss`
            """)

    package static let bucketObjectsExpired = ProblemCode(
        "bucket_objects_expired", .error,
        summary: "the bucket has lost its oldest objects",
        text: "{subject} has lost its oldest objects, so names may be missing and garbage collection is off",
        remedy: """
            run `edgenode verify` on the owners, which write their records again, or restore a backup, and \
            then run `edgenode bucket accept-loss`
            """)

    package static let bucketLogIncomplete = ProblemCode(
        "bucket_log_incomplete", .error,
        summary: "the bucket has lost segments of its log",
        text: """
            {subject} has lost segments of its log, so names may be missing and garbage collection is off
            """,
        remedy: """
            run `edgenode verify` on the owners, which write their records again, or restore a backup, and \
            then run `edgenode bucket accept-loss`
            """)

    package static let bucketRecordsRewritten = ProblemCode(
        "bucket_records_rewritten", .event,
        summary: "the bucket's log had lost records, and the node has written them again",
        text: "the log in {subject} has lost the records of {count:name}; this node writes them again",
        remedy: "check the bucket's lifecycle rules, and who else may delete in it")

    package static let bucketRecordsLost = ProblemCode(
        "bucket_records_lost", .event,
        summary: "the bucket's log has lost records that the node may not write",
        text: "the log in {subject} has lost the records of {count:name}",
        remedy: """
            run `edgenode verify` on an owner, and check the bucket's lifecycle rules and who else may \
            delete in it
            """)

    package static let bucketLifecycleRule = ProblemCode(
        "bucket_lifecycle_rule", .error,
        summary: "a lifecycle rule removes objects from the bucket",
        text: """
            the lifecycle rule "{rule}" expires or archives objects in {subject}, which loses hosted \
            content
            """,
        remedy: "exclude the prefix from that rule, and run `edgenode verify`")

    package static let queuedPushRefused = ProblemCode(
        "queued_push_refused", .critical,
        summary: "a registry refuses a queued push",
        text: "queued push of {subject} is refused: {reason}",
        remedy: "it stays queued and will be retried, so fix the cause or push the tag again")

    package static let queuedPushStalled = ProblemCode(
        "queued_push_stalled", .critical,
        summary: "a queued push makes no progress",
        text: "queued push of {subject} makes no progress: {reason}",
        remedy: """
            it is retried less often now, so check the link and any gateway in front of the registry, then \
            run `edgenode reload` to retry at once
            """,
        siteRemedy: """
            it is retried less often now, so check the link and any gateway in front of the registry
            """)

    package static let webhookFailing = ProblemCode(
        "webhook_failing", .critical,
        summary: "deliveries to a webhook keep failing",
        text: "deliveries to the webhook {subject} keep failing: {reason}",
        remedy: "check the endpoint (queued events: {queued})")

    package static let webhookQueueFull = ProblemCode(
        "webhook_queue_full", .critical,
        summary: "the queue of a webhook has overflowed",
        text: "dropping the oldest events of the webhook {subject}, because {limit} are queued",
        remedy: "fix the endpoint or raise `max_queued`")

    package static let webhookQueueUnwritable = ProblemCode(
        "webhook_queue_unwritable", .critical,
        summary: "the events of a webhook cannot be stored",
        text: """
            cannot store the events of the webhook {subject}, so undelivered ones are lost when this \
            process exits: {reason}
            """,
        remedy: "free disk space or repair the disk")

    package static let webhookQueueCorrupt = ProblemCode(
        "webhook_queue_corrupt", .event,
        summary: "the queue of a webhook has lost events",
        text: "lost events of the webhook {subject}: {file} has corrupt lines ({count})",
        remedy: "check dmesg")

    package static let webhookEventLost = ProblemCode(
        "webhook_event_lost", .event,
        summary: "an event was not queued for the webhooks",
        text: "failed to queue a webhook event: {reason}",
        remedy: "compare the receiver's state with `edgenode ls`")
}
