extension ProblemCatalog {
    static let node = Section(
        title: "The node and its store",
        codes: [.unclassified, .unclassifiedAlarm])
}

extension ProblemCode {
    package static let unclassified = ProblemCode(
        "unclassified", .error,
        summary: "a node of an earlier release has a problem",
        text: "{reason}",
        remedy: "upgrade that node to see all of its problems")

    package static let unclassifiedAlarm = ProblemCode(
        "unclassified_alarm", .event,
        summary: "a critical message was logged",
        text: "{reason}",
        remedy: "see the node's log",
        siteRemedy: "at the head office, run edgenode site logs {site:shell}")
}
