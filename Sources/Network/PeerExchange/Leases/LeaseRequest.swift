package import FetchPlanning
package import Gossip

/// What a node that is about to fetch a body from an upstream needs in order to share that fetch with other zones.
package struct LeaseRequest: Sendable {
    package let upstream: SourceEstimate
    package let pace: ZoneClaim.Pace
    /// Returns the upstream's address, or nil if this node does not connect to it directly.
    package let address: @Sendable () async -> Endpoint?
    /// Returns whether the download has so few bytes that a change of its source costs little.
    package let isEarly: @Sendable () -> Bool
    /// The members that have failed to deliver the body, or were too slow.
    package var abandoned: Set<NodeID> = []

    package init(
        upstream: SourceEstimate, pace: ZoneClaim.Pace, address: @escaping @Sendable () async -> Endpoint?,
        isEarly: @escaping @Sendable () -> Bool
    ) { (self.upstream, self.pace, self.address, self.isEarly) = (upstream, pace, address, isEarly) }
}
