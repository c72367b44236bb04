import Problems

extension ProblemCatalog {
    /// Any device can cause a failed pull, so `FailedPull` has these codes, and the registry does not.
    package static let failedPulls = Section(
        title: "Failed pulls",
        codes: [
            .pullOutsideScope, .pullDenied, .pullUnauthorized, .pullNotFound, .pullRegistryUnknown,
            .pullNameInvalid, .pullUnavailable, .pullTimedOut,
        ])
}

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
        remedy: """
            correct the name that the clients use, or add the registry as a [[registry.upstream]] and reload \
            the node
            """,
        siteRemedy: """
            correct the name that the clients use, or add the registry as a [[registry.upstream]] at the \
            head office and reload it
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
