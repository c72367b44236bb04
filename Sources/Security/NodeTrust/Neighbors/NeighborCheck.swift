/// Decides how long a node waits for one of its site's other nodes before it prefetches (docs/fleet/sites.md).
package struct NeighborCheck: Sendable {
    /// The result of one attempt to contact the neighbor.
    package enum Probe: Sendable {
        case unreachable
        /// The neighbor has the site's secret, but its profile does not list this node yet.
        case rejected
        /// The neighbor accepts connections, but does not answer gossip.
        case connected
        case gossiping
    }

    package enum Step: Sendable, Equatable {
        case retry(after: Duration)
        /// The neighbor is a member, and can be relied on after this time.
        case met(settling: Duration)
        case unreachable
        /// The neighbor is running, but has not become a member in time.
        case timedOut
    }

    /// A neighbor learns of a new key with its next report. Release 0.4.0 sends one every 30 seconds by default, and a
    /// later one needs a minute to notice that its connection to the head office has died.
    package static let rejectionTimeout = Duration.seconds(90)
    /// Gossip retries a member that was down within 15 seconds.
    private static let gossipTimeout = Duration.seconds(20)
    /// A neighbor that has responded may be restarting.
    private static let silenceTimeout = Duration.seconds(3)
    private static let retryInterval = Duration.milliseconds(500)
    /// The neighbor's inventory follows its first datagram. Its running downloads become known only when it renews
    /// their leases, every 1.5 seconds.
    private static let settlingTime = Duration.milliseconds(1700)

    private var lastResponse: Duration?
    private var firstConnection: Duration?

    package init() {}

    /// - Parameter elapsed: the time since the check began.
    package mutating func next(after probe: Probe, elapsed: Duration) -> Step {
        switch probe {
        case .gossiping: return .met(settling: Self.settlingTime)
        case .unreachable:
            guard let lastResponse, elapsed - lastResponse < Self.silenceTimeout else { return .unreachable }
        case .rejected: lastResponse = elapsed
        case .connected:
            let first = firstConnection ?? elapsed
            firstConnection = first
            lastResponse = elapsed
            if elapsed - first >= Self.gossipTimeout { return .timedOut }
        }
        return elapsed < Self.rejectionTimeout ? .retry(after: Self.retryInterval) : .timedOut
    }
}
