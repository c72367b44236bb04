package import Gossip

extension PeerNetwork {
    /// Sends a message about hosted content to a member.
    /// - Parameter silence: how long the member may send nothing.
    /// - Returns: nil if there is no reply, or if this node's revocation list is too old to trust the member.
    package func callHosting(_ request: [UInt8], at node: NodeID, silence: Duration) async -> PeerReply? {
        guard revocations?.isRecent ?? true else { return nil }
        return try? await caller.call(.hosting(request), of: node, within: .piece(silence))
    }
}
