package import Gossip

/// Fetches deltas from peers.
extension PeerNetwork {
    package func isInOtherZone(_ node: NodeID) -> Bool {
        gossip.members.contains { $0.node == node && $0.zone != gossip.credentials.zone }
    }

    /// Sends a message about layer deltas to a member.
    /// - Parameter silence: how long the member may send nothing.
    package func callDelta(_ request: [UInt8], at node: NodeID, silence: Duration) async throws(PeerFailure)
        -> PeerReply
    {
        try await caller.callWithRetries(.layerDelta(request), of: node, within: .piece(silence))
    }
}
