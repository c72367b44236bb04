import Fleet

extension NodeStatus {
    /// This node's progress with the rollouts that target its site.
    package struct Site: Sendable, Codable, Equatable {
        package var name: String
        package var rollouts: [String: RolloutProgress]
        /// Problems other than failed rollouts.
        package var problems: [String]

        package init(name: String, rollouts: [String: RolloutProgress], problems: [String]) {
            (self.name, self.rollouts, self.problems) = (name, rollouts, problems)
        }

        var allProblems: [String] {
            problems
                + rollouts.filter { $0.value.state == .failed }.sorted { $0.key < $1.key }.map {
                    "rollout \($0.key) failed: \($0.value.detail ?? "see the log")"
                }
        }
    }

    /// The images that `[keep]` protects.
    package struct Keep: Sendable, Codable, Equatable {
        /// Nil until all sources have been read.
        package var inUse: Int?
        package var stored: Int
        package var problem: String?

        package init(inUse: Int?, stored: Int, problem: String?) {
            (self.inUse, self.stored, self.problem) = (inUse, stored, problem)
        }

        package var summary: String {
            inUse.map { "\(stored) of \($0) images in use are stored" }
                ?? "the images in use are not known yet"
        }
    }
}

extension RolloutProgress {
    /// The state with its figures and its reason.
    package func summary(time: (Int) -> String) -> String {
        var text = label
        if state == .fetching, let secondsLeft { text += ", \(time(secondsLeft)) left" }
        return text + (detail.map { (state == .waiting ? " " : ": ") + $0 } ?? "")
    }
}
