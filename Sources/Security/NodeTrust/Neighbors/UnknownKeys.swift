import Gossip

/// Limits how often nodes that have the site's secret, but are not in the profile, make this node ask the head office.
///
/// A node joins before it contacts its neighbors, so one request for each key is enough. A removed node, which keeps
/// trying for as long as it runs, therefore causes no lasting WAN traffic.
package struct UnknownKeys: Sendable {
    package static let limit = 16
    private static let period = Duration.seconds(3600)

    private var seen: Set<NodeID> = []
    private var lastRequest: ContinuousClock.Instant?

    package init() {}

    /// Returns whether to ask for the current profile.
    package mutating func shouldAsk(about key: NodeID, now: ContinuousClock.Instant) -> Bool {
        guard !seen.contains(key) else { return false }
        if seen.count >= Self.limit {
            guard let lastRequest, now - lastRequest >= Self.period else { return false }
            seen = []
        }
        seen.insert(key)
        lastRequest = now
        return true
    }
}
