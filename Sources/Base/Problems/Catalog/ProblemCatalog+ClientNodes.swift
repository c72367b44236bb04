extension ProblemCatalog {
    static let clientNodes = Section(
        title: "The enrollment of a client node",
        codes: [
            .clientEnrollmentCorrupt, .clientSettingIgnored, .clientSiteUnreachable, .clientNodeRemoved,
            .clientProfileUnsaved,
        ])
}

extension ProblemCode {
    package static let clientEnrollmentCorrupt = ProblemCode(
        "client_enrollment_corrupt", .error,
        summary: "the client node's enrollment is corrupt",
        text: "{subject}: is corrupt, so this machine is cut off from its site",
        remedy: "run `edgenode join` with a client token")

    package static let clientSettingIgnored = ProblemCode(
        "client_setting_ignored", .warning,
        summary: "a setting has no effect on a client node",
        text:
            "{subject} is ignored, because a client node serves only its own machine, through its site's nodes",
        remedy: "remove that setting, then restart the node")

    package static let clientSiteUnreachable = ProblemCode(
        "client_site_unreachable", .warning,
        summary: "the client node reaches no node of its site",
        text: "no node of {subject} answers, so only public and cached content is available: {reason}",
        remedy: """
            start a node of the site, and check the network; if the site's keys were replaced, run `edgenode join` \
            with a new client token
            """)

    package static let clientNodeRemoved = ProblemCode(
        "client_node_removed", .warning,
        summary: "the client node was removed from its site",
        text: "this machine was removed from {subject}, so only public and cached content is available",
        remedy: "run `edgenode leave`, or `edgenode join` with a client token")

    package static let clientProfileUnsaved = ProblemCode(
        "client_profile_unsaved", .warning,
        summary: "the client node cannot save its site's profile",
        text: "failed to save the site's latest addresses and settings: {reason}",
        remedy: "free space on the disk of the data directory, or make it writable; the node keeps trying")
}
