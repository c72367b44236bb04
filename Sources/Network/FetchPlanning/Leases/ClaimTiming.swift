/// How long a node waits for other zones before it fetches a body itself. A request that is abandoned later would
/// cost the upstream a copy, but most pulls are alone, so the wait is a small share of the expected transfer.
package struct ClaimTiming: Hashable, Sendable {
    /// A smaller body is not worth a claim.
    package static let leastSize: Int64 = 256 << 10

    /// See `ZoneClaim.window`.
    package var window: Duration
    /// See `ZoneClaim.limit`.
    package var limit: Duration
    /// How much later than these times the owner's answer may arrive.
    package var grace: Duration

    package var waits: Bool { window > .zero }

    /// - Parameters:
    ///   - missing: the bytes to fetch, or nil if the size is unknown.
    ///   - owner: the round trip to the owner.
    ///   - zones: the round trips to members of other zones.
    ///   - isContested: whether other zones have just wanted the same bodies as this one.
    package init(
        missing: Int64?, upstream: SourceEstimate, owner: Duration, zones: [Duration], isContested: Bool
    ) {
        let expected = Duration.seconds(min(missing.map(upstream.presumedSeconds) ?? 1, 60))
        let isMeasured = upstream.rate != nil && missing != nil
        let budget = min(expected / 10, .milliseconds(isMeasured ? 500 : 250))
        // A node that has not fetched anything lately has no session with the owner, and needs two more round trips.
        let trips = upstream.rate == nil ? 3 : 1
        // A zip cannot change its source later, so the nearest site gets more time to ask.
        let skew = min(expected / (missing == nil ? 12 : 25), .milliseconds(150))
        let farthest = zones.filter { $0 <= budget }.max() ?? .zero
        let total = min(budget, skew + farthest * trips)
        window = owner <= budget || isContested ? max(total - owner * trips, .milliseconds(1)) : .zero
        limit = window + min(max(expected / 3, .milliseconds(isMeasured ? 300 : 1200)), .milliseconds(1500))
        // The bodies that zones share fill the queues of their links.
        grace = owner * 4 + .milliseconds(isContested ? 1000 : 500)
    }
}
