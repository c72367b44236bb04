import HostedLog
import Problems
import Replication

/// Decides when missing content raises an alarm: once for each name, and only after two checks agree, because news
/// of a replica can arrive a moment after news of the push.
struct MissingContent: Sendable {
    /// The names that were missing at the last check.
    private var suspected: Set<HostedKey> = []
    /// The names that have raised an alarm and are still unreadable.
    private var confirmed: Set<HostedKey> = []
    /// Whether the registry has the problem.
    private var isListed = false

    /// Takes the result of a periodic check, and returns the content that needs an alarm.
    /// - Parameter unreadable: the missing and the unavailable content.
    mutating func check(_ unreadable: [HostedHealth.Problem]) -> [HostedHealth.Problem] {
        let missing = unreadable.filter { $0.condition == .missing }
        let new = missing.filter { suspected.contains($0.key) && !confirmed.contains($0.key) }
        suspected = Set(missing.map(\.key))
        // Missing content looks unavailable while a peer restarts, which must not repeat the alarm.
        confirmed = confirmed.union(new.map(\.key)).intersection(unreadable.map(\.key))
        return new
    }

    /// Returns the problems to set. Missing content begins as an error and becomes critical when it is confirmed,
    /// because the registry would raise an alarm of its own for a problem that begins as critical.
    mutating func rating(_ problems: [Problem]) -> [Problem] {
        let isCritical = isListed && !confirmed.isEmpty
        isListed = problems.contains { $0.has(.hostedContentMissing) }
        return problems.map { problem in
            guard problem.has(.hostedContentMissing), !isCritical else { return problem }
            return Problem(
                code: problem.code, severity: .error, subject: problem.subject, facts: problem.facts)
        }
    }
}
