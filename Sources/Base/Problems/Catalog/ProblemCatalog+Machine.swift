extension ProblemCatalog {
    static let machine = Section(
        title: "The machine and its peers",
        codes: [
            .diskFull, .diskLow, .diskInodesLow, .diskReadOnly, .dataDirectoryUnwritable,
            .dataDirectoryExposed, .nodeKeyUnusable, .tlsKeyExposed, .gitMissing, .clockSetBack,
            .configurationRejected, .memberRejected, .memberAlone,
        ])
}

extension ProblemCode {
    package static let diskFull = ProblemCode(
        "disk_full", .error,
        summary: "the disk is full",
        text: "the disk of {subject} is full, so nothing new is stored",
        remedy: "free disk space, remove pins, or delete hosted releases with a retention rule",
        siteRemedy: """
            free disk space on the node; edgenode site doctor {site:shell} at the head office shows how much is left
            """)

    package static let diskLow = ProblemCode(
        "disk_low", .warning,
        summary: "the disk has less free space than the store leaves free",
        text: "the disk of {subject} has less free space than {setting}, so nothing new is cached",
        remedy: "free disk space, remove pins, or delete hosted releases with a retention rule",
        siteRemedy: """
            free disk space on the node; edgenode site doctor {site:shell} at the head office shows how much is left
            """)

    package static let diskInodesLow = ProblemCode(
        "disk_inodes_low", .warning,
        summary: "the disk has almost no free inodes",
        text: "almost no free inodes are left",
        remedy: "remove small files from that disk",
        isPublic: true)

    package static let diskReadOnly = ProblemCode(
        "disk_read_only", .error,
        summary: "the disk is read-only",
        text:
            "the file system of {subject} is read-only: cached content is served, but nothing new is cached",
        remedy:
            "check dmesg, repair the file system and remount it read-write; the node recovers automatically")

    package static let dataDirectoryUnwritable = ProblemCode(
        "data_directory_unwritable", .error,
        summary: "the node may not write to its data directory",
        text: "the node's user may not write to {subject}: {reason}",
        remedy: "give the directory back to the node's user, with chown and chmod u+rwx")

    package static let dataDirectoryExposed = ProblemCode(
        "data_directory_exposed", .warning,
        summary: "the data directory is writable by all users",
        text: "{subject} is writable by all users",
        remedy: "chmod o-w {subject:shell}")

    package static let nodeKeyUnusable = ProblemCode(
        "node_key_unusable", .error,
        summary: "the node's key cannot be loaded, so the next start fails",
        text: "the next start fails, because the node's key cannot be loaded: {reason}",
        remedy: "correct the file's owner and mode, or restore it from a backup")

    package static let tlsKeyExposed = ProblemCode(
        "tls_key_exposed", .warning,
        summary: "the TLS key is accessible to all users",
        text: "{subject} is accessible to all users",
        remedy: "chmod o-rwx {subject:shell}; if other users could read it, replace the key and certificate")

    package static let gitMissing = ProblemCode(
        "git_missing", .warning,
        summary: "git is not installed, but the configuration requires it",
        text: "git is not installed, but [[go.git]] requires it",
        remedy: "install the package git",
        isPublic: true)

    package static let clockSetBack = ProblemCode(
        "clock_set_back", .warning,
        summary: "the system time is in the past",
        text:
            "the system time is before this version's build date, or before a time that the node has recorded",
        remedy: "set the clock (systemd-timesyncd, chrony); certificate and token validity depends on it",
        isPublic: true)

    package static let configurationRejected = ProblemCode(
        "configuration_rejected", .error,
        summary: "the configuration on disk is invalid, so the next start fails",
        text: "the configuration on disk is invalid, so the next start fails: {reason}",
        remedy: "correct it, and run edgenode reload",
        siteRemedy: "correct it on the node, and run edgenode reload there")

    // MARK: peers

    package static let memberRejected = ProblemCode(
        "member_rejected", .error,
        summary: "the node's peers reject it, so it runs without them",
        text: "the node runs without its peers: {reason}",
        remedy: "if this node should be a member: {advice}",
        siteRemedy: """
            the nodes learn about each other from the head office; check that all of them report, with edgenode \
            site show {site:shell} there
            """)

    package static let memberAlone = ProblemCode(
        "member_alone", .warning,
        summary: "the node reaches no other member of its cluster",
        text: "the node reaches no other member of its cluster, so it shares no content",
        remedy: """
            start the other nodes; if one is running, allow UDP and TCP in the firewall, and run edgenode doctor \
            to test the addresses
            """,
        isPublic: true)
}
