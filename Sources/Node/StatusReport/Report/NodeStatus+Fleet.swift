import FleetModel

extension NodeStatus {
    /// This node's progress with the rollouts that target its site.
    package struct Site: Sendable, Codable, Equatable {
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

    /// The images that `[keep]` protects.
    package struct Keep: Sendable, Codable, Equatable {
        /// Nil until all sources have been read.
        package var inUse: Int?
        package var stored: Int
        /// The first of `problems`, which is all that older releases send and read.
        package var problem: String?
        package var problems: [String]?
        /// The images that were imported into the container runtime and cannot be fetched. `inUse` excludes them.
        package var imported: Int?

        package init(inUse: Int?, stored: Int, problems: [String], imported: Int? = nil) {
            (self.inUse, self.stored, self.imported) = (inUse, stored, imported)
            (self.problem, self.problems) = (problems.first, problems)
        }

        package var summary: String {
            let count = imported ?? 0
            let note = count > 0 ? "; \(count) imported into the container runtime cannot be kept" : ""
            return inUse.map { "\(stored) of \($0) images in use are stored\(note)" }
                ?? "the images in use are not known yet"
        }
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
}
