import FleetModel
import StatusReport

extension NodeStatus {
    /// This node's progress with the rollouts that target its site.
    package struct Site: SiteStatus {
        package var name: String
        package var rollouts: [String: RolloutProgress]
        /// Problems other than failed rollouts.
        package var problems: [String]
        /// The pulls that have failed recently. They are no problem of the node: a client can ask for any name.
        package var failedPulls: [FailedPull]?
        /// At a head office: describes an open recovery, which is no problem either.
        package var recovery: String?

        package init(name: String, rollouts: [String: RolloutProgress], problems: [String]) {
            self.name = name
            self.rollouts = rollouts
            self.problems = problems
        }
    }

    /// The content of `site`.
    package var siteProgress: Site? {
        get { site?.content as? Site }
        set { site = newValue.map { SiteSection($0) } }
    }
}

extension NodeStatus.Site {
    /// Built field by field, like `NodeStatus.publicView`.
    package var publicView: Self {
        let hidden = NodeStatus.hiddenMessage
        var view = Self(
            name: name, rollouts: rollouts.mapValues { $0.hidingFailure(behind: hidden) },
            problems: problems.map { _ in "a problem with rollouts: \(hidden)" })
        view.recovery = recovery.map { _ in "recovery: \(hidden)" }
        view.failedPulls = failedPulls?.map { $0.hiding(behind: hidden) }
        return view
    }

    package var errorsOfOlderNode: [String] {
        let failed = rollouts.sorted { $0.key < $1.key }.filter { $0.value.state == .failed }
        return problems + failed.map { "rollout \($0.key) failed: \($0.value.detail ?? "see the log")" }
    }

    package func rows(time: (Int) -> String) -> [(String, String)] {
        var rows: [(String, String)] = []
        for (name, progress) in rollouts.sorted(by: { $0.key < $1.key }) {
            rows.append(("rollout", progress.line(of: name, time: time)))
        }
        if let recovery { rows.append(("recovery", recovery)) }
        for failure in failedPulls ?? [] { rows.append(("failed pull", failure.summary)) }
        return rows
    }
}

extension RolloutProgress {
    /// The state with its figures and its reason.
    package func summary(time: (Int) -> String) -> String {
        var text = label
        if state == .fetching, let secondsLeft { text += ", \(time(secondsLeft)) left" }
        if let detail { text += (state == .waiting ? " " : ": ") + detail }
        if let run, state == .complete || state == .rolledBack { text += "; \(run.summary)" }
        if let clientRuns { text += "; \(clientRuns.summary)" }
        return text + (wholeLayersText.map { "; \($0)" } ?? "")
    }

    /// The summary between the rollout's name and its active revision.
    package func line(of rollout: String, time: (Int) -> String) -> String {
        "\(rollout): \(summary(time: time))" + (activeRevision.map { "; revision \($0) is active" } ?? "")
    }
}
