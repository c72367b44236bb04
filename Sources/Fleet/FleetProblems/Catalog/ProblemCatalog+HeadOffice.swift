import Problems

extension ProblemCatalog {
    static let headOffice = Section(
        title: "The head office",
        codes: [
            .siteListUnreadable, .siteValuesConflict, .siteValuesOverLimit, .siteAddedTwice,
            .siteNodesLockedOut, .joinedWithRevokedToken, .siteAuthorityLost, .rolloutDraftsCorrupt,
            .rolloutNotPinned, .rolloutRegistryUnknown, .rolloutRefreshFailed, .rolloutRefreshBlocked,
            .rolloutContentMissing, .rollbackContentMissing, .rolloutTagDeleted, .rolloutImageRefused,
            .rolloutRevisionsConflict, .rolloutRevisionLost, .rolloutRemovalLost, .rolloutPromotionLost,
            .nodesRefusedAfterRestore, .nodesReturned, .receiptListsRemovedNodes, .returnedChangesPending,
            .returnedRemovalsPending, .returnedChangesRefused, .rolloutRecovered,
            .rolloutRecoveredWithoutImages, .headOfficeNodeJoined, .headOfficeNodeUnreachable,
            .headOfficeNodeIncompatible, .headOfficeReplicationFailed, .headOfficeSettingsDiffer,
            .failoverWithoutAddress, .failoverTablesDiffer, .failoverScopeDiffers, .failoverWithoutReplicas,
            .chartValuesPending, .chartValuesFailed, .chartSiteFailed, .chartTokensFailed,
        ])
}

// MARK: the site list

extension ProblemCode {
    package static let siteListUnreadable = ProblemCode(
        "site_list_unreadable", .critical,
        summary: "the site list cannot be read",
        text: "cannot read the site list {file}: {reason}",
        remedy: "repair the file or restore it from a backup, then restart the node")

    package static let siteValuesConflict = ProblemCode(
        "site_values_conflict", .event,
        summary: "disconnected head office nodes have changed the same value",
        text: "disconnected head office nodes have both changed {subject}: {reason}",
        remedy: "if a lost value is the right one, set it again")

    package static let siteValuesOverLimit = ProblemCode(
        "site_values_over_limit", .event,
        summary: "disconnected head office nodes have together exceeded a limit of a site",
        text: "disconnected head office nodes have both changed {subject}: {reason}",
        remedy: "remove others with edgenode site set, then add these again")

    package static let siteAddedTwice = ProblemCode(
        "site_added_twice", .event,
        summary: "a site was added twice",
        text: """
            the site {subject} was added twice, by head office nodes that were disconnected or restored, \
            and the tokens and settings of the one without nodes are lost
            """,
        remedy: """
            check edgenode site show {subject:shell}, and get a token with edgenode site token \
            {subject:shell}
            """)

    package static let siteNodesLockedOut = ProblemCode(
        "site_nodes_locked_out", .event,
        summary: "a site was added twice, and the nodes of one are locked out",
        text: """
            the site {subject} was added twice, by head office nodes that were disconnected or restored, \
            and these nodes are locked out: {nodes}
            """,
        remedy: """
            join them again with a token from edgenode site token {subject:shell} or edgenode site add, \
            and run their clients' command again
            """)

    package static let joinedWithRevokedToken = ProblemCode(
        "joined_with_revoked_token", .event,
        summary: "a node has joined with a revoked token",
        text: """
            {name} has joined the site {subject} with a revoked token, at a head office node that was \
            disconnected
            """,
        remedy: "to end its access, run edgenode site remove {subject:shell} --node {key:shell}")

    package static let siteAuthorityLost = ProblemCode(
        "site_authority_lost", .event,
        summary: "disconnected head office nodes have both created a CA for a site",
        text: """
            disconnected head office nodes have both created a CA for the site {subject}, and this node's \
            is lost
            """,
        remedy: """
            run the setup command on the site's clients again, with the pin and a node's address \
            from edgenode site show {subject:shell}
            """)
}

// MARK: rollouts

extension ProblemCode {
    package static let rolloutDraftsCorrupt = ProblemCode(
        "rollout_drafts_corrupt", .event,
        summary: "the head office's records of its rollouts were corrupt",
        text: "{file} is corrupt: {reason}",
        remedy: "create the rollouts again")

    package static let rolloutNotPinned = ProblemCode(
        "rollout_not_pinned", .critical,
        summary: "the content of a rollout cannot be pinned",
        text: "failed to pin the content of rollout {subject}, retrying: {reason}",
        remedy: "run edgenode doctor, which checks the data directory and its disk")

    package static let rolloutRegistryUnknown = ProblemCode(
        "rollout_registry_unknown", .critical,
        summary: "a rollout has images of a registry that is not configured",
        text: """
            failed to pin the content of rollout {subject}, retrying: {registry} is not among the \
            registries of this node
            """,
        remedy: """
            restore its [[registry.hosted]] or [[registry.upstream]] table (edgenode setup writes \
            conf.d/setup.toml), and run edgenode reload
            """)

    package static let rolloutContentMissing = ProblemCode(
        "rollout_content_missing", .error,
        summary: "the head office lacks content that it has released",
        text: "this node lacks {name} of rollout {subject}, revision {revision}, and keeps trying: {reason}",
        remedy: """
            fix that cause or push the content again, then repeat edgenode rollout create; edgenode rollout \
            status {subject:shell} lists all that is missing
            """)

    package static let rollbackContentMissing = ProblemCode(
        "rollback_content_missing", .warning,
        summary: "the head office lacks content that a rollback could restore",
        text: "this node lacks {name} of rollout {subject}, earlier revision {revision}: {reason}",
        remedy: """
            fix that cause or push the content again; until then, a rollback to that revision works only at \
            sites that still have it
            """)

    package static let rolloutTagDeleted = ProblemCode(
        "rollout_tag_deleted", .warning,
        summary: "a refreshed rollout has a tag that its registry has deleted",
        text:
            "the refresh of rollout {subject} keeps earlier digests, because their tags are deleted: {images}",
        remedy: "push the tags again, or repeat edgenode rollout create with other tags or with digests")

    package static let rolloutImageRefused = ProblemCode(
        "rollout_image_refused", .warning,
        summary:
            "a release has failed, because the head office is refused an image that the rollout already has",
        text: "failed to create a revision of rollout {subject}: {reason}",
        remedy: """
            fix that cause, such as an expired password in [[registry.upstream]], run edgenode reload, and repeat \
            edgenode rollout create
            """)

    package static let rolloutRefreshFailed = ProblemCode(
        "rollout_refresh_failed", .error,
        summary: "the scheduled refresh of a rollout keeps failing, or cannot ask a registry",
        text: "failed to refresh rollout {subject}: {reason}",
        remedy:
            "fix that cause; the node tries again within ten minutes, or at once with edgenode rollout create"
    )

    package static let rolloutRefreshBlocked = ProblemCode(
        "rollout_refresh_blocked", .error,
        summary: "a rollout is not refreshed, because sites have a newer revision",
        text: "failed to refresh rollout {subject}: sites have a newer revision than this node",
        remedy: "check its tags, and create the rollout again")

    package static let rolloutRevisionsConflict = ProblemCode(
        "rollout_revisions_conflict", .event,
        summary: "two head office nodes have created the same revision of a rollout",
        text: """
            rollout {subject} has two revisions {replaced}, from head office nodes that were disconnected \
            or restored; the later change is revision {revision}
            """,
        remedy: "check edgenode rollout history {subject:shell}")

    package static let rolloutRevisionLost = ProblemCode(
        "rollout_revision_lost", .event,
        summary: "the removal of a rollout has overridden a later revision",
        text: """
            rollout {subject} was removed at a head office node that was disconnected or restored, and its \
            revision {revision} is lost
            """,
        remedy: "create it again if you need it")

    package static let rolloutRemovalLost = ProblemCode(
        "rollout_removal_lost", .event,
        summary: "a change of a rollout has overridden its removal",
        text: """
            rollout {subject} was changed at a head office node that was disconnected or restored, and its \
            removal is lost
            """,
        remedy: "repeat edgenode rollout remove {subject:shell}")

    package static let rolloutPromotionLost = ProblemCode(
        "rollout_promotion_lost", .event,
        summary: "a change of a rollout has overridden a promotion",
        text: """
            rollout {subject} was changed at a head office node that was disconnected or restored, and the \
            promotion of its revision {revision} is lost
            """,
        remedy: "check edgenode rollout history {subject:shell}")
}

// MARK: recovery after a restore

extension ProblemCode {
    package static let nodesRefusedAfterRestore = ProblemCode(
        "nodes_refused_after_restore", .error,
        summary: "nodes that the restored site list lacks are refused",
        text: "nodes that the restored site list lacks are refused, and rollouts wait for them: {nodes}",
        remedy: "see edgenode fleet, which shows how to admit or forget them")

    package static let nodesReturned = ProblemCode(
        "nodes_returned", .event,
        summary: "nodes that the site list lacked have returned with their receipts",
        text: "nodes that the site list lacked have returned with their receipts: {nodes}",
        remedy: "check them with edgenode site list, and remove any that was removed after the backup")

    package static let receiptListsRemovedNodes = ProblemCode(
        "receipt_lists_removed_nodes", .event,
        summary: "a receipt lists nodes that were removed",
        text: "a receipt lists nodes that were removed after it was issued, and they stay removed: {nodes}",
        remedy: "to admit one again, join it with a token from edgenode site token")

    package static let returnedChangesPending = ProblemCode(
        "returned_changes_pending", .error,
        summary: "changes that sites have returned need a decision",
        text: "a decision is needed on {count:returned change}",
        remedy: "see edgenode fleet, then run edgenode fleet approve or edgenode fleet reject")

    package static let returnedRemovalsPending = ProblemCode(
        "returned_removals_pending", .error,
        summary: "removals that sites have returned need a decision",
        text: """
            a decision is needed on {count:returned change}, and access is suspended for \
            {removals:removal}
            """,
        remedy: "see edgenode fleet, then run edgenode fleet approve or edgenode fleet reject")

    package static let returnedChangesRefused = ProblemCode(
        "returned_changes_refused", .error,
        summary: "sites return changes, but recovery is closed",
        text: "recovery is closed, so the changes that these nodes have returned are refused: {nodes}",
        remedy: """
            if this head office has lost changes, as after a reverted snapshot, run edgenode fleet \
            recover; otherwise a copy of its backup is in use (docs/fleet/backup.md)
            """)

    package static let rolloutRecovered = ProblemCode(
        "rollout_recovered", .event,
        summary: "a revision of a rollout was recovered from a site",
        text: "recovered revision {revision} of rollout {subject} from a site",
        remedy: "repeat edgenode rollout create if it had --refresh or --canary")

    package static let rolloutRecoveredWithoutImages = ProblemCode(
        "rollout_recovered_without_images", .event,
        summary: "a revision of a rollout was recovered from a site, but its images are lost",
        text: "recovered revision {revision} of rollout {subject} from a site",
        remedy: """
            push its lost images again ({images}), and repeat edgenode rollout create if it had --refresh \
            or --canary
            """)
}

// MARK: several head office nodes

extension ProblemCode {
    package static let headOfficeNodeJoined = ProblemCode(
        "head_office_node_joined", .event,
        summary: "a machine has joined the head office",
        text: """
            a machine at {address} has joined the head office as {subject} with token {token}, and has \
            received the keys of the CA and the cluster
            """,
        remedy: """
            if it is not yours, run edgenode cluster revoke {key:shell}, and replace those keys \
            (docs/fleet/sites.md)
            """)

    package static let headOfficeNodeUnreachable = ProblemCode(
        "head_office_node_unreachable", .error,
        summary: "another head office node is unreachable",
        text: "sites and rollouts are not replicated with {subject}: it is unreachable",
        remedy: "start it, or if it is gone for good, revoke it with edgenode cluster revoke")

    package static let headOfficeNodeIncompatible = ProblemCode(
        "head_office_node_incompatible", .error,
        summary: "another head office node does not replicate sites and rollouts",
        text: """
            sites and rollouts are not replicated with {subject}: it runs an earlier release, or lacks the \
            cluster roles rollout and private
            """,
        remedy: "upgrade it, or grant both nodes those roles with edgenode cluster grant")

    package static let headOfficeReplicationFailed = ProblemCode(
        "head_office_replication_failed", .error,
        summary: "sites and rollouts are not replicated with another head office node",
        text: "sites and rollouts are not replicated with {subject}: {reason}",
        remedy: "run edgenode doctor on both nodes")

    package static let headOfficeSettingsDiffer = ProblemCode(
        "head_office_settings_differ", .error,
        summary: "the head office nodes have different settings",
        text: "the head office node {subject} differs in {settings}",
        remedy: "make the same change on both nodes")

    package static let failoverWithoutAddress = ProblemCode(
        "failover_without_address", .error,
        summary: "another head office node has no address for sites",
        text: "sites cannot fail over to {subject}: it has no HTTPS address that sites can reach",
        remedy: "check its node.listen, and see edgenode tls grants")

    package static let failoverTablesDiffer = ProblemCode(
        "failover_tables_differ", .error,
        summary: "the head office nodes host different content",
        text: "sites cannot fail over to {subject}: it hosts other names",
        remedy: """
            give both nodes the same registry.hosts, [[registry.hosted]] and [[go.hosted]], and reload them
            """)

    package static let failoverScopeDiffers = ProblemCode(
        "failover_scope_differs", .error,
        summary: "another head office node lets sites pull more",
        text: "sites cannot fail over to {subject}: it lets sites pull all hosted content",
        remedy: "set access.site_scope = \"rollouts\" there too, and reload that node")

    package static let failoverWithoutReplicas = ProblemCode(
        "failover_without_replicas", .error,
        summary: "hosted content is not replicated between the head office nodes",
        text: "sites cannot fail over to {subject}: hosted content is not replicated",
        remedy: "set replicas = 2 in the hosted tables of both nodes, and reload them")
}

// MARK: the chart

extension ProblemCode {
    package static let chartValuesPending = ProblemCode(
        "chart_values_pending", .error,
        summary: "the chart's values are not applied yet",
        text: "the chart's values are not applied yet",
        remedy: "see the log of the container sync")

    package static let chartValuesFailed = ProblemCode(
        "chart_values_failed", .error,
        summary: "the chart's values cannot be applied",
        text: "the chart's values: {reason}",
        remedy: "see the log of the container sync")

    package static let chartSiteFailed = ProblemCode(
        "chart_site_failed", .error,
        summary: "a site in the chart's values cannot be applied",
        text: "the chart's values: site {subject}: {reason}",
        remedy: "correct the site in the values or its key in the Secret")

    package static let chartTokensFailed = ProblemCode(
        "chart_tokens_failed", .error,
        summary: "the tokens in the chart's Secret cannot be applied",
        text: "the chart's values: the previous tokens stay valid: {reason}",
        remedy: "correct the tokens in the Secret")
}
