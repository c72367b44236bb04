extension ProblemCatalog {
    static let localClients = Section(
        title: "Clients on the node's machine",
        codes: [
            .localRestartPending, .localClientUnconfigured, .localClientUnsupported, .localPullFailed,
            .localCommandFailed, .localClientsOutdated, .localRestoreFailed, .localUserSkipped,
            .localDaemonOutdated, .pullsBypassNode, .localRouteDiffers, .localRouteIgnored,
        ])
}

extension ProblemCode {
    package static let localRestartPending = ProblemCode(
        "local_restart_pending", .error,
        summary: "a client on the node's machine waits for its restart",
        text: "{subject} pulls from the node only after a restart, which may stop its containers",
        remedy: "when the containers may stop, run on that machine: sudo systemctl restart {subject:shell}",
        isPublic: true)

    package static let localDaemonOutdated = ProblemCode(
        "local_daemon_outdated", .warning,
        summary: "a daemon on the node's machine has not read its new settings",
        text: "{subject} may pull without the node, because {reason}",
        remedy: "the problem ends when it has restarted")

    package static let pullsBypassNode = ProblemCode(
        "pulls_bypass_node", .error,
        summary: "clients pull past the node, so their content is not cached",
        text: "pulls of {subject} go past the node, and are not cached: {reason}",
        remedy: """
            correct the node's way to the upstream, such as upstream.proxy, upstream.ca_files or redirect_hosts, \
            then run on that machine: sudo edgenode reload
            """)

    package static let localClientUnconfigured = ProblemCode(
        "local_client_unconfigured", .error,
        summary: "a client on the node's machine could not be configured",
        text: "{subject} is not fully configured: {reason}",
        remedy: "fix that cause, then run on that machine: sudo edgenode clients configure")

    package static let localUserSkipped = ProblemCode(
        "local_user_skipped", .warning,
        summary: "a user's client settings on the node's machine cannot be read or written",
        text: "the {client} settings of the user {subject} do not follow the node, because {reason}",
        remedy: "repair or remove that file, then run on that machine: sudo edgenode clients configure")

    package static let localRouteDiffers = ProblemCode(
        "local_route_differs", .warning,
        summary: "a client on the node's machine has a mirror or proxy that the node does not use",
        text: "some pulls of {subject} are not cached, because the node does not use their mirror or proxy",
        remedy:
            "give the node that setting, or remove it from the client; to see it, run on that machine: sudo edgenode clients configure --dry-run"
    )

    package static let localRouteIgnored = ProblemCode(
        "local_route_ignored", .warning,
        summary: "an earlier release has put the node before a client's own mirror or proxy",
        text:
            "the node does not use the mirror or proxy of this machine's clients, so a name can give other content than there",
        remedy: "run on that machine: sudo edgenode clients configure")

    package static let localClientUnsupported = ProblemCode(
        "local_client_unsupported", .warning,
        summary: "the node's machine has a client that edgenode cannot configure",
        text: "{subject} does not use the node, because {reason}",
        remedy:
            "it keeps pulling from the registries; to pull during an outage, use the system's docker or podman"
    )

    package static let localPullFailed = ProblemCode(
        "local_pull_failed", .error,
        summary: "a client on the node's machine has failed its test pull",
        text: "{subject} has failed its test pull: {reason}",
        remedy: "fix that cause, then run on that machine: sudo edgenode clients configure")

    package static let localCommandFailed = ProblemCode(
        "local_command_failed", .error,
        summary: "a service on the node's machine has not taken its new settings",
        text: "failed to {subject}: {reason}",
        remedy: "fix that cause, then run the `edgenode clients` command on that machine again")

    package static let localClientsOutdated = ProblemCode(
        "local_clients_outdated", .error,
        summary: "the clients on the node's machine do not follow new registries and modules",
        text: "the clients' settings cannot be updated: {reason}",
        remedy: "fix that cause, then run on that machine: sudo edgenode clients configure")

    package static let localRestoreFailed = ProblemCode(
        "local_restore_failed", .error,
        summary: "a client's file still has edgenode's settings",
        text: "{subject} still has edgenode's settings, because it {reason}",
        remedy: "fix that cause, then run: sudo edgenode clients restore")
}
