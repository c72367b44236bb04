extension ProblemCatalog {
    static let kubernetes = Section(
        title: "Kubernetes",
        codes: [
            .joinTokenExpired, .clusterSecretForbidden, .clusterSecretUnreadable, .clusterSecretInvalid,
            .clusterSecretForeign, .clusterMembershipUnreadable, .clusterJoinFailed, .containerdUnreported,
            .containerdReportStale, .containerdHostsUnreadable, .containerdUnclassified,
            .containerdCheckedOnce, .containerdMirrorsMissing, .containerdConfigMissing,
            .containerdImportMissing, .containerdConfigInvalid, .containerdCRIDisabled, .containerdPathUnset,
            .containerdLegacySettings, .containerdPathElsewhere, .containerdPathOverridden,
            .containerdPathList, .containerdPathPending, .containerdPathUnmounted, .containerdDropInMissing,
            .containerdDropInIgnored, .containerdDropInOutdated, .containerdSettingsHidden,
            .containerdMirrorUnusable, .containerdHostsFileUnchanged, .containerdFileRewritten,
            .containerdManagedElsewhere, .containerdSetupFailed, .containerdCAUnreadable,
            .containerdSettingsUnshared, .containerdLoginsUnshared, .containerdLoginInvalid,
            .containerdLoginUnhashed, .containerdLoginsOmitted,
        ])
}

extension ProblemCode {
    package static let joinTokenExpired = ProblemCode(
        "join_token_expired", .error,
        summary: "the pods' join token has expired",
        text: "the join token has expired",
        remedy: """
            replace it with one from `edgenode cluster invite --reusable`, or delete it to let the pods \
            form their own cluster
            """)

    package static let clusterSecretForbidden = ProblemCode(
        "cluster_secret_forbidden", .error,
        summary: "the cluster's Secret is missing or forbidden",
        text: "cannot use the Secret {subject}: {reason}",
        remedy: "create it without data, and allow the service account to get and patch it and to list pods")

    package static let clusterSecretUnreadable = ProblemCode(
        "cluster_secret_unreadable", .error,
        summary: "the cluster's Secret cannot be read",
        text: "cannot read the Secret {subject} from {server}: {reason}",
        remedy: "the node keeps trying; check the Kubernetes API server")

    package static let clusterSecretInvalid = ProblemCode(
        "cluster_secret_invalid", .error,
        summary: "the cluster's Secret is invalid",
        text: "the Secret {subject} does not contain valid cluster keys",
        remedy: "remove its data, and the pods fill it again")

    package static let clusterSecretForeign = ProblemCode(
        "cluster_secret_foreign", .error,
        summary: "the node is in another cluster than the other pods",
        text: "this node is in another cluster than the one in the Secret {subject}",
        remedy: """
            to move this node, remove {directory}, or to move the others, give them a reusable join token \
            of this node's cluster
            """)

    package static let clusterMembershipUnreadable = ProblemCode(
        "cluster_membership_unreadable", .error,
        summary: "the node's cluster membership cannot be read",
        text: "cannot read {subject}",
        remedy: "restore it, or move {directory} away to join the other pods")

    package static let clusterJoinFailed = ProblemCode(
        "cluster_join_failed", .error,
        summary: "the node cannot join the other pods",
        text: "failed to join the cluster: {reason}",
        remedy: "the node keeps trying; check that its data directory is writable and has free space")

    package static let containerdUnreported = ProblemCode(
        "containerd_unreported", .error,
        summary: "containerd's state is unknown",
        text: "containerd: unknown, because there is no report in {subject}",
        remedy: "see the state and the log of the pod's container containerd")

    package static let containerdReportStale = ProblemCode(
        "containerd_report_stale", .error,
        summary: "the sidecar has stopped reporting",
        text: "containerd: unknown, because the sidecar has stopped reporting",
        remedy: "see the state and the log of the pod's container containerd")

    package static let containerdHostsUnreadable = ProblemCode(
        "containerd_hosts_unreadable", .error,
        summary: "containerd's registry settings cannot be read",
        text: "containerd: unknown, because {subject} cannot be read: {reason}",
        remedy: "correct it, and let the node's user read it")

    package static let containerdUnclassified = ProblemCode(
        "containerd_unclassified", .error,
        summary: "a sidecar of another release reports a problem",
        text: "containerd: {reason}",
        remedy: "for details, see the log of the pod's container containerd")

    package static let containerdCheckedOnce = ProblemCode(
        "containerd_checked_once", .warning,
        summary: "the chart checks containerd only at the pod's start",
        text: "this version of the chart checks containerd again only when the pod restarts",
        remedy: "delete the pod after you have fixed the machine, or upgrade the chart")

    package static let containerdMirrorsMissing = ProblemCode(
        "containerd_mirrors_missing", .error,
        summary: "some pulls bypass the node",
        text: "some pulls bypass edgenode, because its mirrors are missing from {subject}",
        remedy: "delete the pod, so that the next one adds them")

    package static let containerdConfigMissing = ProblemCode(
        "containerd_config_missing", .error,
        summary: "containerd's configuration file is not found",
        text: "cannot tell whether config_path is set: {subject} was not found",
        remedy: """
            set the chart value distribution (k3s, rke2, k0s, microk8s or talos), or set \
            containerd.configDir and containerd.hostsDir to the runtime's directories, or set \
            containerd.configure to false and use edgenode client-config
            """)

    package static let containerdImportMissing = ProblemCode(
        "containerd_import_missing", .error,
        summary: "a file that containerd's configuration imports is not found",
        text: "cannot tell whether config_path is set: {subject} was not found",
        remedy: "add its directory on the host to the chart value containerd.extraDirs")

    package static let containerdConfigInvalid = ProblemCode(
        "containerd_config_invalid", .error,
        summary: "containerd's configuration is invalid",
        text: "cannot tell whether config_path is set: {subject}: {reason}",
        remedy: "fix the file and restart containerd")

    package static let containerdCRIDisabled = ProblemCode(
        "containerd_cri_disabled", .error,
        summary: "Kubernetes uses another runtime",
        text: "{subject} disables the CRI plugin, so Kubernetes uses another runtime",
        remedy: """
            set the chart value distribution (k3s, rke2, k0s, microk8s or talos), or set \
            containerd.configDir and containerd.hostsDir to the runtime's directories, or set \
            containerd.configure to false and use edgenode client-config
            """)

    package static let containerdPathUnset = ProblemCode(
        "containerd_path_unset", .error,
        summary: "containerd's config_path is not set",
        text: "config_path is not set in {subject}, so pulls can bypass edgenode",
        remedy: """
            set config_path = "{directory}" in [plugins."{plugin}".registry], then restart containerd
            """)

    package static let containerdLegacySettings = ProblemCode(
        "containerd_legacy_settings", .error,
        summary: "containerd has registry settings that exclude config_path",
        text: "config_path is not set in {subject}, so pulls can bypass edgenode",
        remedy: """
            move registry.mirrors and registry.configs.*.tls to hosts.toml files, set config_path = \
            "{directory}" in [plugins."{plugin}".registry], then restart containerd
            """)

    package static let containerdPathElsewhere = ProblemCode(
        "containerd_path_elsewhere", .error,
        summary: "containerd's config_path names another directory",
        text: "config_path in {subject} does not include {directory}, so pulls bypass edgenode",
        remedy: "set the chart value containerd.hostsDir to {listed}")

    package static let containerdPathOverridden = ProblemCode(
        "containerd_path_overridden", .error,
        summary: "an imported file hides containerd's config_path",
        text: "containerd 1.x ignores config_path, because {subject} replaces the CRI plugin's settings",
        remedy: "set config_path in that file too, then restart containerd")

    package static let containerdPathList = ProblemCode(
        "containerd_path_list", .error,
        summary: "containerd's config_path lists several directories",
        text: "config_path in {subject} lists several directories, which containerd 2.1 ignores",
        remedy: "set it to \"{directory}\" alone, then restart containerd")

    package static let containerdPathPending = ProblemCode(
        "containerd_path_pending", .error,
        summary: "k0s has not applied config_path yet",
        text: "k0s has not applied the config_path in {subject} yet",
        remedy: "if this lasts, restart k0s")

    package static let containerdPathUnmounted = ProblemCode(
        "containerd_path_unmounted", .error,
        summary: "the sidecar cannot see a directory of config_path",
        text: "config_path in {subject} lists {directory}",
        remedy: "add its directory on the host to the chart value containerd.extraDirs")

    package static let containerdDropInMissing = ProblemCode(
        "containerd_drop_in_missing", .error,
        summary: "k0s needs a drop-in file that sets config_path",
        text: "config_path is not set for this version of k0s, so pulls bypass edgenode",
        remedy: """
            put the three lines `version = {version}`, `[plugins."{plugin}".registry]` and `config_path = \
            "{directory}"` into {subject}; k0s then restarts containerd
            """)

    package static let containerdDropInIgnored = ProblemCode(
        "containerd_drop_in_ignored", .error,
        summary: "a drop-in file is for a later version of k0s",
        text: "config_path in {subject} applies only from k0s 1.36 on, so pulls bypass edgenode",
        remedy: """
            upgrade k0s, or use the three lines `version = {version}`, `[plugins."{plugin}".registry]` and \
            `config_path = "{directory}"` until then
            """)

    package static let containerdDropInOutdated = ProblemCode(
        "containerd_drop_in_outdated", .warning,
        summary: "a drop-in file needs a conversion for k0s 1.36",
        text: "k0s 1.36 and later do not start while {subject} has the format of k0s 1.35",
        remedy: """
            just before such a version starts, change `version = 2` to `version = 3` and \
            `io.containerd.grpc.v1.cri` to `io.containerd.cri.v1.images` in that file
            """)

    package static let containerdSettingsHidden = ProblemCode(
        "containerd_settings_hidden", .error,
        summary: "the mirrors would hide other registry settings",
        text: "most pulls bypass edgenode, because {subject} would hide {hidden}",
        remedy: "move those settings to {directory}, make it the only config_path, and restart containerd")

    package static let containerdMirrorUnusable = ProblemCode(
        "containerd_mirror_unusable", .error,
        summary: "containerd 1.x cannot use an IPv6 mirror",
        text: """
            the mirror {subject} is not used, because containerd 1.x cannot parse an IPv6 address in \
            hosts.toml
            """,
        remedy: """
            use containerd 2 with a version 3 configuration (containerd config migrate), or set the chart \
            value nodePort to 0
            """)

    package static let containerdHostsFileUnchanged = ProblemCode(
        "containerd_hosts_file_unchanged", .error,
        summary: "the mirrors cannot be added to a hosts.toml",
        text: "cannot add the mirrors to {subject}: {reason}",
        remedy: "fix the file, which is not changed until then")

    package static let containerdFileRewritten = ProblemCode(
        "containerd_file_rewritten", .error,
        summary: "another program undoes the sidecar's repairs",
        text: "{subject} needs repair again and again, so it is repaired only once a minute",
        remedy: "make sure that it is writable, and stop the program that rewrites it")

    package static let containerdManagedElsewhere = ProblemCode(
        "containerd_managed_elsewhere", .error,
        summary: "another pod still configures containerd",
        text: "another edgenode pod still manages {subject}",
        remedy: "this ends with an update of the pod; if it lasts, uninstall the second release of the chart")

    package static let containerdSetupFailed = ProblemCode(
        "containerd_setup_failed", .error,
        summary: "the sidecar cannot configure containerd",
        text: "cannot configure containerd: {reason}",
        remedy: """
            check that the chart values containerd.hostsDir and containerd.caKey are correct, and that the \
            directory is writable
            """)

    package static let containerdCAUnreadable = ProblemCode(
        "containerd_ca_unreadable", .error,
        summary: "a registry's CA file cannot be read",
        text: "the node cannot read the CA file {subject}, which {file} names",
        remedy: """
            add its directory on the host to the chart value containerd.extraDirs, and that of its target \
            if it is a link
            """)

    package static let containerdSettingsUnshared = ProblemCode(
        "containerd_settings_unshared", .error,
        summary: "the node does not get containerd's registry settings",
        text: "cannot pass containerd's registry settings to the node: {reason}",
        remedy: "see the state and the log of the pod's container containerd")

    package static let containerdLoginsUnshared = ProblemCode(
        "containerd_logins_unshared", .error,
        summary: "the node does not get containerd's logins",
        text: "cannot pass containerd's logins to the node: {reason}",
        remedy: "see the state and the log of the pod's container containerd")

    package static let containerdLoginInvalid = ProblemCode(
        "containerd_login_invalid", .error,
        summary: "one of containerd's logins is invalid",
        text: "the login for {subject} in {file} or its imports is invalid: {reason}",
        remedy: "correct it or remove it")

    package static let containerdLoginUnhashed = ProblemCode(
        "containerd_login_unhashed", .error,
        summary: "the sidecar has too little memory for a login",
        text: "there is not enough memory to hash the login for {subject}",
        remedy: "delete the pod; if that does not help, remove the logins that containerd does not need")

    package static let containerdLoginsOmitted = ProblemCode(
        "containerd_logins_omitted", .error,
        summary: "containerd has too many logins",
        text: "the node uses only {limit} of containerd's {count} logins",
        remedy: "remove some")
}
