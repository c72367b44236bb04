import Problems

extension ProblemCatalog {
    static let enrollment = Section(
        title: "Enrolled nodes",
        codes: [
            .siteSettingIgnored, .siteReportsDisabled, .nodeRemoved, .nodeRemovalUnsaved, .removedNodeRunning,
            .removedNodeServing, .unclassified,
        ])
}

extension ProblemCode {
    package static let siteSettingIgnored = ProblemCode(
        "site_setting_ignored", .warning,
        summary: "a setting has no effect at an enrolled site",
        text: "{subject} has no effect, because the head office sets it",
        remedy: "remove that setting from this node's configuration, then reload the node")

    package static let siteReportsDisabled = ProblemCode(
        "site_reports_disabled", .warning,
        summary: "the node does not report to its head office",
        text: "fleet.report = false keeps rollouts from this node",
        remedy: "remove that setting, then reload the node")

    package static let nodeRemoved = ProblemCode(
        "node_removed", .error,
        summary: "the node was removed from its site",
        text: "this node was removed from its site, and its clients leave it once another node answers",
        remedy: "switch it off, or run edgenode join with a new token")

    package static let nodeRemovalUnsaved = ProblemCode(
        "node_removal_unsaved", .error,
        summary: "the node cannot save that it was removed",
        text: "failed to save that this node was removed: {reason}",
        remedy: "switch it off, or make its data directory writable")

    package static let removedNodeRunning = ProblemCode(
        "removed_node_running", .error,
        summary: "a removed node is still running",
        text: """
            the removed node {name} at {subject} is still running and may serve clients an earlier release
            """,
        remedy: "switch it off, and run the clients' command on the clients that have no relay")

    package static let removedNodeServing = ProblemCode(
        "removed_node_serving", .error,
        summary: "a removed node still serves clients",
        text: "the removed node {name} at {subject} still serves clients",
        remedy: "switch it off, and run the clients' command on the clients that have no relay")

    package static let unclassified = ProblemCode(
        "unclassified", .error,
        summary: "a node of an earlier release has a problem",
        text: "{reason}",
        remedy: "upgrade that node to see all of its problems")
}
