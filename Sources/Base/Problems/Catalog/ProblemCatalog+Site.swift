extension ProblemCatalog {
    static let site = Section(
        title: "Rollouts and kept images",
        codes: [.rolloutFailed])
}

extension ProblemCode {
    package static let rolloutFailed = ProblemCode(
        "rollout_failed", .error,
        summary: "a rollout has failed",
        text: "rollout {subject} failed: {reason}",
        remedy: "to compare with other sites, run edgenode rollout status {subject:shell} at the head office")
}
