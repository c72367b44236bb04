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
    /// Whether the caller asks busy neighbors again, so that other zones do not replace them yet.
    package var awaitsBusyNeighbors = false
    /// The holders that have become known since the last search. Neither verdict on this zone applies to them.
    package var newHolders: Set<SourceID> = []
    /// The bucket, the parent or the upstream, if they may be preferred to holders.
    package var servers: [SourceEstimate] = []
    /// The members of this zone for which this node fetches the body as their parent. They wait for it.
    package var children: Set<NodeID> = []
    /// Set if the next source is an upstream that other zones may be using too.
    package var leaseRequest: LeaseRequest?

    package init() {}

    /// If this zone is being left, but a further neighbor has the body by now, searches the zone again without the
    /// holders that have failed or were slow.
    package mutating func admitNewNeighbors(among ranked: inout [SourceEstimate]) {
        guard localZoneFailed || localZoneIsSlow,
            ranked.contains(where: { $0.kind == .neighbor && newHolders.contains($0.id) })
        else { return }
        ranked.removeAll { $0.kind == .neighbor && !newHolders.contains($0.id) }
        localZoneFailed = false
        localZoneIsSlow = false
    }
}
