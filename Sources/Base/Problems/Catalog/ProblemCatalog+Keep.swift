extension ProblemCatalog {
    static let keep = Section(
        title: "Kept images",
        codes: [
            .keepImageMissing, .keepImageNeedsLogin, .keepImageNotGranted, .keepImageRefused, .keepTagDeleted,
            .keepProblemsOmitted, .keepPauseImageUnknown, .keepListUnreadable, .keepClusterUnreadable,
            .keepClusterForbidden, .keepStateUnsaved, .pullSecretMissing, .pullSecretForbidden,
            .pullSecretUnreadable,
        ])
}

extension ProblemCode {

    package static let keepImageMissing = ProblemCode(
        "keep_image_missing", .error,
        summary: "an image in use is not stored",
        text: "{subject} is in use but not stored: {reason}",
        remedy: """
            the node keeps trying; if the name is wrong, correct it in the workload, or in keep.images and \
            reload the node
            """,
        siteRemedy: """
            the node keeps trying; if the name is wrong, correct it in the workload, or in keep.images \
            with edgenode site config at the head office
            """)

    package static let keepImageNeedsLogin = ProblemCode(
        "keep_image_needs_login", .error,
        summary: "an image in use needs a login",
        text: "{subject} is in use but not stored: {reason}",
        remedy: """
            if the image needs a pull secret, name a valid one in the chart's value pullSecrets \
            (keep.pull_secrets); if containerd has a login for the registry, check that it is valid
            """)

    package static let keepImageNotGranted = ProblemCode(
        "keep_image_not_granted", .error,
        summary: "the parent refuses an image in use",
        text: "{subject} is in use but not stored: {reason}",
        remedy: """
            pull secrets and containerd's logins have no effect for a registry that the parent serves: \
            give the parent credentials for it and grant this site the image, for example with a rollout
            """)

    package static let keepImageRefused = ProblemCode(
        "keep_image_refused", .error,
        summary: "the registry or the parent refuses an image in use",
        text: "{subject} is in use but not stored: {reason}",
        remedy: """
            if the image needs a pull secret, name a valid one in the chart's value pullSecrets \
            (keep.pull_secrets); if containerd has a login for the registry, check that it is valid; pull \
            secrets and containerd's logins have no effect for a registry that the parent serves: give the \
            parent credentials for it and grant this site the image, for example with a rollout
            """)

    package static let keepTagDeleted = ProblemCode(
        "keep_tag_deleted", .error,
        summary: "a tag in use no longer exists upstream",
        text: "{subject} is in use but no longer exists upstream, so the cached image is served",
        remedy: "push it again or deploy another tag")

    package static let keepProblemsOmitted = ProblemCode(
        "keep_problems_omitted", .error,
        summary: "more images in use have problems than are listed",
        text: "the list of problems omits {count:image} in use",
        remedy: "fix the listed images first, because the others probably have the same cause")

    package static let keepPauseImageUnknown = ProblemCode(
        "keep_pause_image_unknown", .error,
        summary: "the pause image is not kept",
        text: "the pause image, without which no pod starts, is not kept because no Node object lists it",
        remedy: "add it to keep.images, then reload the node",
        siteRemedy: "add it to keep.images, for example with edgenode site config at the head office")

    package static let keepListUnreadable = ProblemCode(
        "keep_list_unreadable", .error,
        summary: "the images of keep.images cannot be listed",
        text: "cannot list the images of keep.images, so none is released: {reason}",
        remedy: "correct keep.images or the file that it names, then reload the node",
        siteRemedy: """
            correct the file that keep.images names, or the key itself with edgenode site config at the \
            head office
            """)

    package static let keepClusterUnreadable = ProblemCode(
        "keep_cluster_unreadable", .error,
        summary: "the cluster's workloads cannot be listed",
        text: "cannot read {subject}: {reason}",
        remedy: "the node keeps trying, and releases no image meanwhile; check the Kubernetes API server")

    package static let keepClusterForbidden = ProblemCode(
        "keep_cluster_forbidden", .error,
        summary: "the node may not list the cluster's workloads",
        text: "cannot read {subject}: status 403",
        remedy: "allow the service account to list and watch it")

    package static let keepStateUnsaved = ProblemCode(
        "keep_state_unsaved", .error,
        summary: "the list of kept images cannot be saved",
        text: "cannot save the list of kept images: {reason}",
        remedy: "free space on the disk of the data directory, or make it writable")

    package static let pullSecretMissing = ProblemCode(
        "pull_secret_missing", .error,
        summary: "a pull secret does not exist",
        text: "cannot read the pull secret {subject}: it does not exist",
        remedy: "create it, or write NAMESPACE/NAME if it is in another namespace")

    package static let pullSecretForbidden = ProblemCode(
        "pull_secret_forbidden", .error,
        summary: "the node may not read a pull secret",
        text: "cannot read the pull secret {subject}: the service account may not get it",
        remedy: "list it in the chart's value pullSecrets")

    package static let pullSecretUnreadable = ProblemCode(
        "pull_secret_unreadable", .error,
        summary: "a pull secret cannot be read",
        text: "cannot read the pull secret {subject}: {reason}",
        remedy: "the node keeps trying; check the Secret's content and the Kubernetes API server")
}
