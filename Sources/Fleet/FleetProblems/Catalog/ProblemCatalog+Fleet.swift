import Problems

extension ProblemCatalog {
    static let fleet = Section(
        title: "What the head office observes",
        codes: [
            .nodeOffline, .nodeCloned, .siteRenamed, .clockAhead, .clockBehind, .timeZoneDiffers,
            .nodeIndirect,
            .nodeSuspended, .nodeRefused, .siteRolledBack, .problemsOmitted, .alarmsOmitted, .olderNodeAlarm,
            .clientNodesUnknown, .clientNodeCloned,
        ])
}

extension ProblemCode {
    package static let nodeOffline = ProblemCode(
        "node_offline", .error,
        summary: "a node is offline",
        text: "node {subject} is offline",
        remedy:
            "check its power and its network; if it is gone for good, run edgenode fleet forget {key:shell}",
        siteRemedy: """
            check its power and its network; if it is gone for good, run edgenode site replace {site:shell} \
            --node {key:shell}, or site remove with the same arguments if no machine replaces it
            """,
        isPublic: true)

    package static let nodeIndirect = ProblemCode(
        "node_indirect", .warning,
        summary: "an enrolled node reports only through other nodes",
        text: """
            node {subject} reports only through other nodes, so changes of its labels, time zone and settings \
            do not reach it
            """,
        remedy: """
            behind a regional parent, upgrade edgenode on the parent and on the node; \
            otherwise check the node's connection to the head office
            """)

    package static let nodeCloned = ProblemCode(
        "node_cloned", .error,
        summary: "several machines have used the key of a node",
        text: "node {subject} is cloned: several machines have used its key",
        remedy: """
            give the copy a key of its own (docs/fleet/rollouts.md). If only one machine has the key now, run \
            edgenode fleet forget {key:shell}
            """,
        siteRemedy: """
            run edgenode join --new-key with a new token on the copy. If only one machine has the key now, run \
            edgenode fleet forget {key:shell}
            """,
        isPublic: true)

    package static let siteRenamed = ProblemCode(
        "site_renamed", .error,
        summary: "the key of a node now reports as another site",
        text: "the key of node {subject} now reports as {current}",
        remedy: """
            if the machine was cloned, give the copy a key of its own (docs/fleet/rollouts.md). If the site was \
            renamed, run edgenode fleet forget {former:shell}
            """,
        isPublic: true)

    package static let clockAhead = ProblemCode(
        "clock_ahead", .error,
        summary: "the clock of a node is ahead of the head office's",
        text: "the clock of node {subject} is {difference} ahead of the head office's",
        remedy: "run timedatectl set-ntp true on the machine that is wrong",
        isPublic: true)

    package static let clockBehind = ProblemCode(
        "clock_behind", .error,
        summary: "the clock of a node is behind the head office's",
        text: "the clock of node {subject} is {difference} behind the head office's",
        remedy: "run timedatectl set-ntp true on the machine that is wrong",
        isPublic: true)

    package static let timeZoneDiffers = ProblemCode(
        "time_zone_differs", .error,
        summary: "a node does not use the time zone of its site",
        text: "node {subject} uses the time zone {actual}",
        remedy: "run timedatectl set-timezone {wanted:shell} on it",
        siteRemedy: """
            it changes to {wanted} when it has fetched its profile; if that takes more than a few minutes, run \
            edgenode site doctor {site:shell}
            """,
        isPublic: true)

    package static let nodeSuspended = ProblemCode(
        "node_suspended", .error,
        summary: "a node is suspended after a restore",
        text: "node {subject} is suspended, because a site has returned its removal",
        remedy: "confirm that with edgenode fleet approve, or lift it with edgenode fleet reject",
        isPublic: true)

    package static let nodeRefused = ProblemCode(
        "node_refused", .error,
        summary: "the restored site list lacks the login of a node",
        text: "node {subject} is refused, because the restored site list lacks its login",
        remedy: """
            if it is yours, run edgenode site adopt {claimed:shell} --node {key:shell}, or else edgenode fleet \
            forget {key:shell}
            """,
        isPublic: true)

    package static let siteRolledBack = ProblemCode(
        "site_rolled_back", .error,
        summary: "a site was rolled back on its own",
        text: "rollout {subject} was rolled back at the site: {reason}",
        remedy: """
            at the head office, roll out a fixed build, or roll back all sites with edgenode rollout rollback \
            {subject:shell}
            """)

    package static let problemsOmitted = ProblemCode(
        "problems_omitted", .warning,
        summary: "a node has more problems than fit into its report",
        text: "the report has no room for {count:more problem}, including {errors:error}",
        remedy: "to see all, run edgenode status on that node",
        siteRemedy: "to see all, run edgenode site doctor {site:shell} at the head office",
        isPublic: true)

    package static let alarmsOmitted = ProblemCode(
        "alarms_omitted", .event,
        summary: "a node has more alarms than fit into its report",
        text: "the report has no room for {count:more alarm}",
        remedy: "to see all, run edgenode alarms on that node",
        siteRemedy: "to see all, run edgenode site alarms {site:shell} at the head office",
        isPublic: true)

    package static let olderNodeAlarm = ProblemCode(
        "older_node_alarm", .event,
        summary: "a node of an earlier release has an alarm",
        text: "{reason}",
        remedy:
            "to acknowledge it and see any problem that it hides, run edgenode alarms --seen on that node, or upgrade the node"
    )

    package static let clientNodesUnknown = ProblemCode(
        "client_nodes_unknown", .warning,
        summary: "the list of a node's client nodes has not arrived",
        text: "the list of the client nodes of {subject} has not arrived completely",
        remedy: """
            the node sends it again with its next report; if the site reports through a regional parent, upgrade \
            edgenode there
            """,
        isPublic: true)

    package static let clientNodeCloned = ProblemCode(
        "client_node_cloned", .error,
        summary: "several machines use the key of a client node",
        text: "several machines use the key of this client node, so its runs do not count",
        remedy: "run edgenode join --new-key with a client token on each copy",
        isPublic: true)
}
