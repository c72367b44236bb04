import HostedLog
import Problems
import Replication
import StatusReport

/// Decides when missing content is listed as a problem, and when it raises an alarm.
///
/// News of a replica can arrive a moment after news of the push, so two periodic checks must agree before a name raises
/// its one alarm. Until then, only a reader of the status sees it, as an error.
struct MissingContent: Sendable {
    struct Decision {
        var problem: Problem?
        /// An alarm besides the one that the registry raises when a critical problem begins.
        var alarm: Problem?
    }

    /// The names that were missing at the last periodic check.
    private var suspected: Set<HostedKey> = []
    /// The names that have raised an alarm and are still unreadable.
    private var confirmed: Set<HostedKey> = []
    /// Whether the registry has the problem.
    private var isListed = false

    /// - Parameter unreadable: the missing and the unavailable content.
    mutating func decide(_ unreadable: [HostedHealth.Problem], isPeriodic: Bool) -> Decision {
        let missing = unreadable.filter { $0.condition == .missing }
        var new: [HostedHealth.Problem] = []
        if isPeriodic {
            new = missing.filter { suspected.contains($0.key) && !confirmed.contains($0.key) }
            suspected = Set(missing.map(\.key))
            // Missing content looks unavailable while a peer restarts, which must not repeat the alarm.
            confirmed = confirmed.union(new.map(\.key)).intersection(unreadable.map(\.key))
        }
        let wasListed = isListed
        let isConfirmed = missing.contains { confirmed.contains($0.key) }
        isListed = !missing.isEmpty && (isConfirmed || wasListed || !isPeriodic)
        guard isListed, let problem = Self.problem(missing) else { return Decision() }
        if !wasListed, !new.isEmpty { return Decision(problem: problem) }
        if wasListed, isConfirmed { return Decision(problem: problem, alarm: Self.problem(new)) }
        return Decision(
            problem: Problem(code: problem.code, severity: .error, subject: "", facts: problem.facts))
    }

    private static func problem(_ missing: [HostedHealth.Problem]) -> Problem? {
        HostedStatus.problem(missing: .init(missing, limit: HostedHealthMonitor.listLimit))
    }
}
