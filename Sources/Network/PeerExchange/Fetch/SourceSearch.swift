package import FetchPlanning
package import Gossip

/// What a node knows about a body when it looks for the next source.
package struct SourceSearch: Sendable {
    /// The ranges that this node already has.
    package var present: [Range<Int64>] = []
    /// The bytes that are missing, if the size is known.
    package var missing: Int64?
    /// The holders in this zone have failed to deliver the body.
    package var localZoneFailed = false
    /// The holders in this zone have turned out to be much slower than a server.
    package var localZoneIsSlow = false
    /// The bucket, the parent or the upstream, if they may be preferred to holders.
    package var servers: [SourceEstimate] = []
    /// The members of this zone for which this node fetches the body as their parent. They wait for it.
    package var children: Set<NodeID> = []
    /// Set if the next source is an upstream that other zones may be using too.
    package var leaseRequest: LeaseRequest?

    package init() {}
}
