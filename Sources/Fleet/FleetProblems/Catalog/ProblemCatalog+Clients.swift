import Problems

extension ProblemCatalog {
    static let clients = Section(
        title: "Clients",
        codes: [
            .restartPending, .restartUnconfirmed, .clientSetupFailed, .clientsCutOff, .clientRegistryMissing,
            .registryNotOffered, .clientScriptOutdated, .platformOmitted, .tooManyPlatforms,
        ])
}

// MARK: the settings of clients

extension ProblemCode {
    package static let restartPending = ProblemCode(
        "restart_pending", .error,
        summary: "clients wait for a restart of dockerd",
        text: "docker on {count:client} ({clients}) pulls from the node only after a restart of dockerd",
        remedy: "when the containers may stop, run there: sudo systemctl restart docker")

    package static let restartUnconfirmed = ProblemCode(
        "restart_unconfirmed", .error,
        summary: "clients without a relay have not confirmed a restart of dockerd",
        text: "docker on {count:client} ({clients}) needed a restart of dockerd after the last setup",
        remedy: """
            restart dockerd when the containers may stop, then run there the setup command that \
            `edgenode tls show` prints on the node
            """,
        siteRemedy: """
            restart dockerd when the containers may stop, then run there \
            the setup command, with the pin and a node's address \
            from the head office's edgenode site show {site:shell}
            """)

    package static let clientSetupFailed = ProblemCode(
        "client_setup_failed", .error,
        summary: "clients have failed to apply their settings",
        text: """
            {count:client} ({clients}) failed to apply the settings ("{reason}")
            """,
        remedy: "fix the cause, then run there the setup command that `edgenode tls show` prints on the node",
        siteRemedy: """
            fix the cause, then run there the setup command, with the pin and a node's address \
            from the head office's edgenode site show {site:shell}
            """)

    package static let clientsCutOff = ProblemCode(
        "clients_cut_off", .error,
        summary: "clients know no current address of a node",
        text: "{count:client} ({clients}) cannot pull, because no node has the address {subject} any more",
        remedy: """
            give the node that address again, or run on these clients the setup command that \
            `edgenode tls show` prints on the node
            """,
        siteRemedy: """
            give the node that address again, or run on these clients \
            the setup command, with the pin and a node's address \
            from the head office's edgenode site show {site:shell}
            """)

    package static let clientRegistryMissing = ProblemCode(
        "client_registry_missing", .error,
        summary: "clients without a relay lack a registry that a rollout needs",
        text:
            "{count:client} ({clients}) cannot pull from {subject} through the node, but a rollout needs it",
        remedy: "run on these clients the setup command that `edgenode tls show` prints on the node",
        siteRemedy: """
            run on these clients the setup command, with the pin and a node's address \
            from the head office's edgenode site show {site:shell}
            """)

    package static let registryNotOffered = ProblemCode(
        "registry_not_offered", .error,
        summary: "the clients' settings lack a registry that a rollout needs",
        text:
            "{count:client} ({clients}) cannot pull from {subject} through the node, but a rollout needs it",
        remedy: """
            add a [[registry.upstream]] with that name on the node, and reload it. Only clients without a relay \
            then need the setup command again
            """,
        siteRemedy: """
            add a [[registry.upstream]] with that name at the head office, and reload it. Only clients without a \
            relay then need the setup command again
            """)

    package static let clientScriptOutdated = ProblemCode(
        "client_script_outdated", .error,
        summary: "clients have the settings of an earlier release",
        text: """
            {count:client} ({clients}) must be set up again, because docker 29 bypasses the node with the \
            settings of an earlier release
            """,
        remedy: "run there the setup command that `edgenode tls show` prints on the node",
        siteRemedy: """
            run there the setup command, with the pin and a node's address \
            from the head office's edgenode site show {site:shell}
            """)
}

// MARK: platforms

extension ProblemCode {
    package static let platformOmitted = ProblemCode(
        "platform_omitted", .error,
        summary: "a rollout lacks a platform of the clients",
        text: "rollout {rollout} lacks the clients' platform {platform} ({reason})",
        remedy: """
            fix that cause, or exclude these devices with an [[access.rule]]; to choose the platforms, set \
            fleet.platforms; after a change of the settings, reload the node
            """,
        siteRemedy: """
            fix that cause, or exclude these devices with an [[access.rule]] and a reload; to choose the \
            platforms, run at the head office: edgenode site config {site:shell} --set \
            'fleet.platforms=["PLATFORM", ...]'
            """)

    package static let tooManyPlatforms = ProblemCode(
        "too_many_platforms", .error,
        summary: "clients use more platforms than rollouts fetch",
        text: "clients use more platforms than rollouts fetch, which leave out {platforms}",
        remedy: "to choose the platforms, set fleet.platforms and reload the node",
        siteRemedy: """
            to choose the platforms, run at the head office: \
            edgenode site config {site:shell} --set 'fleet.platforms=["PLATFORM", ...]'
            """)
}
