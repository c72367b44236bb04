package import FetchPlanning
package import Gossip

/// Fetches deltas from peers.
extension PeerNetwork {
    package func isInOtherZone(_ node: NodeID) -> Bool {
        gossip.members.contains { $0.node == node && $0.zone != gossip.credentials.zone }
    }

    /// Returns the members that are known to have the content, the soonest for `count` bytes first.
    package func holders(of request: ContentRequest, for count: Int64) async -> [SourceEstimate] {
        meter.ranking.rank(
            await gossip.standings(ofHolders: id(of: request)).map(meter.estimate(of:)), for: count)
    }

    /// Sends a message about layer deltas to a member.
    /// - Parameter silence: how long the member may send nothing.
    package func callDelta(_ request: [UInt8], at node: NodeID, silence: Duration) async throws(PeerFailure)
        -> PeerReply
    {
        try await caller.callWithRetries(
            .layerDelta(request), of: node, within: .piece(silence), clock: clock)
    }
}
