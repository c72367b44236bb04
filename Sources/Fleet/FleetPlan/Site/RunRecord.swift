import FleetModel

/// The last run of a rollout's program on a node. A runner that has run nothing yet has an empty record.
package struct RunRecord: Codable, Sendable, Equatable {
    /// How often a revision's program may be interrupted before it counts as failed. It may itself restart the machine.
    package static let startLimit = 3

    /// The `id` of the revision.
    private var revision: UInt64?
    private var status = RunStatus(.pending)
    private var starts = 0
    /// The number of `revision`. Nil in a record of release 0.5.0.
    private var number: Int?
    /// The number of the last revision for which the program has succeeded.
    package private(set) var lastSuccess: Int?

    package init() {}

    /// Makes the program run again.
    package mutating func discardResult() {
        let kept = lastSuccess
        self = RunRecord()
        lastSuccess = kept
    }

    /// A result counts only while no other revision has been started since, so a rollback runs again.
    package func status(of revision: UInt64?) -> RunStatus {
        revision != nil && revision == self.revision ? status : RunStatus(.pending)
    }

    /// Whether a runner that is idle has to start the program for this revision.
    package func isDue(_ revision: UInt64) -> Bool {
        [.pending, .running].contains(status(of: revision).state)
    }

    /// - Parameter number: the revision's number; nil if it is no longer active.
    package mutating func record(_ next: RunStatus, of revision: UInt64, number: Int? = nil) {
        if revision != self.revision {
            starts = 0
            self.number = nil
        }
        self.revision = revision
        self.number = number ?? self.number
        if next.state == .succeeded { lastSuccess = self.number }
        // A postponement is not an interruption. The runner may repeat its report.
        if next.isPostponed, status.state == .running { starts = max(0, starts - 1) }
        status = next
        guard next.state == .running else { return }
        starts += 1
        if starts > Self.startLimit {
            status = RunStatus(.failed, output: "it was interrupted \(Self.startLimit) times")
        }
    }
}
