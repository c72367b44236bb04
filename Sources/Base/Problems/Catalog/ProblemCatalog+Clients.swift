extension ProblemCatalog {
    static let clients = Section(
        title: "Clients",
        codes: [
            .restartPending, .restartUnconfirmed, .clientSetupFailed, .clientsCutOff, .clientRegistryMissing,
            .registryNotOffered, .clientScriptOutdated, .platformOmitted, .tooManyPlatforms,
        ] + failedPulls)

    /// The causes of failed pulls. Any device can cause one, so they are listed apart from the problems of a node.
    package static let failedPulls: [ProblemCode] = [
        .pullOutsideScope, .pullDenied, .pullUnauthorized, .pullNotFound, .pullRegistryUnknown,
        .pullNameInvalid, .pullUnavailable, .pullTimedOut,
    ]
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
            """)

    package static let clientSetupFailed = ProblemCode(
        "client_setup_failed", .error,
        summary: "clients have failed to apply their settings",
        text: """
            {count:client} ({clients}) failed to apply the settings ("{reason}")
            """,
        remedy: "fix the cause, then run there the setup command that `edgenode tls show` prints on the node")

    package static let clientsCutOff = ProblemCode(
        "clients_cut_off", .error,
        summary: "clients know no current address of a node",
        text: "{count:client} ({clients}) cannot pull, because no node has the address {subject} any more",
        remedy: """
            give the node that address again, or run on these clients the setup command that \
            `edgenode tls show` prints on the node
            """)

    package static let clientRegistryMissing = ProblemCode(
        "client_registry_missing", .error,
        summary: "clients without a relay lack a registry that a rollout needs",
        text:
            "{count:client} ({clients}) cannot pull from {subject} through the node, but a rollout needs it",
        remedy: "run on these clients the setup command that `edgenode tls show` prints on the node")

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
        remedy: "run there the setup command that `edgenode tls show` prints on the node")
}

// MARK: platforms

extension ProblemCode {
    package static let platformOmitted = ProblemCode(
        "platform_omitted", .error,
        summary: "a rollout lacks a platform of the clients",
        text: "rollout {rollout} lacks the clients' platform {platform} ({reason})",
        remedy: "fix that cause, or to choose the platforms, set fleet.platforms",
        siteRemedy: """
            fix that cause, or to choose the platforms, run at the head office: \
            edgenode site config {site:shell} --set 'fleet.platforms=["PLATFORM", ...]'
            """)

    package static let tooManyPlatforms = ProblemCode(
        "too_many_platforms", .error,
        summary: "clients use more platforms than rollouts fetch",
        text: "clients use more platforms than rollouts fetch, which leave out {platforms}",
        remedy: "to choose the platforms, set fleet.platforms",
        siteRemedy: """
            to choose the platforms, run at the head office: \
            edgenode site config {site:shell} --set 'fleet.platforms=["PLATFORM", ...]'
            """)
}

// MARK: failed pulls

// The text of each follows "2 clients failed to pull NAME: ".
extension ProblemCode {
    package static let pullOutsideScope = ProblemCode(
        "pull_outside_scope", .warning,
        summary: "clients have asked for content outside the site's scope",
        text: "it is outside the site's scope",
        remedy: "if the site needs it, roll it out, or add {pattern} to the scope at the head office",
        siteRemedy: """
            if the site needs it, roll it out. To open every version under that name to all devices at the site, \
            run at the head office: edgenode site set {site:shell} --allow {pattern:shell}
            """)

    package static let pullDenied = ProblemCode(
        "pull_denied", .warning,
        summary: "a rule has denied a pull",
        text: "{reason}",
        remedy: "if the clients should have it, change the rule that denies it")

    package static let pullUnauthorized = ProblemCode(
        "pull_unauthorized", .warning,
        summary: "a pull has failed for lack of a login",
        text: "{reason}",
        remedy: "if the clients should have it, roll it out, or check the login that is missing or rejected")

    package static let pullNotFound = ProblemCode(
        "pull_not_found", .warning,
        summary: "clients have asked for an image that does not exist",
        text: "{reason}",
        remedy: "correct the name that the clients use, or push the image")

    package static let pullRegistryUnknown = ProblemCode(
        "pull_registry_unknown", .warning,
        summary: "clients have asked for a registry or repository that the node does not know",
        text: "{reason}",
        remedy: "correct the name that the clients use, or add the registry as a [[registry.upstream]]",
        siteRemedy: """
            correct the name that the clients use, or add the registry as a [[registry.upstream]] at the head office
            """)

    package static let pullNameInvalid = ProblemCode(
        "pull_name_invalid", .warning,
        summary: "clients have asked for an invalid name",
        text: "the name is invalid",
        remedy: "correct the name that the clients use")

    package static let pullUnavailable = ProblemCode(
        "pull_unavailable", .warning,
        summary: "the node could not fetch what clients have asked for",
        text: "{reason}",
        remedy: "if this lasts, run edgenode doctor",
        siteRemedy: "if this lasts, run at the head office: edgenode site doctor {site:shell}")

    package static let pullTimedOut = ProblemCode(
        "pull_timed_out", .warning,
        summary: "clients have given up waiting for a download",
        text: "the client gave up while the node waited for its upstream",
        remedy: "pull again, and roll out large images before the clients need them")
}
