extension ProblemCatalog {
    static let access = Section(
        title: "Access and verification",
        codes: [
            .oidcProviderDisabled, .oidcKeysMissing, .loginRevocationsUnreadable, .vulndbMissing,
            .vulndbDownloadFailed, .vulndbOutdated, .vulndbUpdateFailed, .vulndbDatedInFuture,
            .checksumMismatch, .pinnedChecksumMismatch, .sumdbResponseInvalid, .sumdbForked,
        ])
}

// MARK: logins

extension ProblemCode {
    package static let oidcProviderDisabled = ProblemCode(
        "oidc_provider_disabled", .error,
        summary: "an identity provider is disabled",
        text: "the provider {subject} is disabled, because its claims do not name your organization",
        remedy: "run edgenode config check, which names the claims to add to its [[access.oidc]] table")

    package static let oidcKeysMissing = ProblemCode(
        "oidc_keys_missing", .error,
        summary: "the keys of an identity provider cannot be fetched",
        text: "no token of {subject} can be checked: {reason}",
        remedy: """
            check the issuer in its [[access.oidc]] table, and that the node can reach the provider or a \
            parent with the same table
            """)

    package static let loginRevocationsUnreadable = ProblemCode(
        "login_revocations_unreadable", .critical,
        summary: "no login is accepted, because the list of revoked logins is unreadable",
        text: "identity/revocations in the node's data directory is unreadable, so no login is accepted",
        remedy: "restore it, or remove it to accept revoked logins again, and reload")
}

// MARK: the vulnerability database

extension ProblemCode {
    package static let vulndbMissing = ProblemCode(
        "vulndb_missing", .error,
        summary: "the node has no vulnerability database yet",
        text: "the node has no vulnerability database yet",
        remedy: "wait for the first download, or import a bundle that contains the database")

    package static let vulndbDownloadFailed = ProblemCode(
        "vulndb_download_failed", .error,
        summary: "the vulnerability database cannot be downloaded",
        text: "the node has no vulnerability database yet; the last update failed: {reason}",
        remedy: "check that the node can reach vulndb.url, or a parent that sets vulndb.enabled")

    package static let vulndbOutdated = ProblemCode(
        "vulndb_outdated", .error,
        summary: "the vulnerability database is too old",
        text: "the vulnerability database is {days} days old, which exceeds vulndb.max_age",
        remedy: "update the database at its source, or raise vulndb.max_age and reload the node",
        siteRemedy: """
            update the database at its source, or at the head office, run edgenode site config \
            {site:shell} --set vulndb.max_age=DURATION
            """)

    package static let vulndbUpdateFailed = ProblemCode(
        "vulndb_update_failed", .error,
        summary: "the vulnerability database is too old and cannot be updated",
        text: """
            the vulnerability database is {days} days old, which exceeds vulndb.max_age; the last update \
            failed: {reason}
            """,
        remedy: """
            check that the node can reach vulndb.url or its parent, or import a bundle that contains a \
            newer database
            """)

    package static let vulndbDatedInFuture = ProblemCode(
        "vulndb_dated_in_future", .error,
        summary: "the vulnerability database is dated in the future",
        text: "the vulnerability database is dated in the future",
        remedy: "check the clock of this node")
}

// MARK: checksums of modules

extension ProblemCode {
    package static let checksumMismatch = ProblemCode(
        "checksum_mismatch", .event,
        summary: "a module did not match the checksum database",
        text: """
            SECURITY ERROR: {subject} from {origin} has the checksum {found}, but {reason}; the download \
            was discarded
            """,
        remedy: """
            check whether that source was tampered with; if the author has changed the version, use \
            another version
            """)

    package static let pinnedChecksumMismatch = ProblemCode(
        "pinned_checksum_mismatch", .event,
        summary: "a module did not match its pinned checksum",
        text: """
            SECURITY ERROR: {subject} from {origin} has the checksum {found}, but {reason}; the download \
            was discarded
            """,
        remedy: """
            if the version was changed on purpose, run on the node: edgenode rm --forget-checksum \
            {module:shell}
            """)

    package static let sumdbResponseInvalid = ProblemCode(
        "sumdb_response_invalid", .event,
        summary: "a response of a checksum database failed verification",
        text: "the checksum database's response for {subject} failed verification: {reason}",
        remedy: """
            check the key in the database's [[sumdb]] table, and any proxy between the node and the \
            database
            """)

    package static let sumdbForked = ProblemCode(
        "sumdb_forked", .event,
        summary: "a checksum database has signed two trees that contradict each other",
        text: "{subject}: {reason}",
        remedy: "send the proof in the node's log to the operator of the database",
        siteRemedy: """
            at the head office, run edgenode site logs {site:shell}, and send the proof to the operator of \
            the database
            """)
}
