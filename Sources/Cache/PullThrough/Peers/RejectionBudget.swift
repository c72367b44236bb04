import Gossip
import Support

/// Limits the verifications that peers can end by rejecting bytes, because each makes the node hash a file again.
///
/// Each member has its own budget, so one that sends false reports cannot silence the others.
package struct RejectionBudget: Sendable {
    /// How many files a member may report in one period, each of them once.
    package static let fileLimit = 16
    package static let period = Duration.seconds(600)

    private var spent = ExpiringCache<NodeID, (files: Set<Digest>, until: ContinuousClock.Instant)>(
        limit: 4096)

    package init() {}

    /// Returns whether the report counts.
    package mutating func admits(_ file: Digest, from member: NodeID, now: ContinuousClock.Instant) -> Bool {
        var entry = spent.value(for: member, now: now) ?? ([], now + Self.period)
        guard entry.files.count < Self.fileLimit, entry.files.insert(file).inserted else { return false }
        spent.set(entry, for: member, until: entry.until)
        return true
    }
}
