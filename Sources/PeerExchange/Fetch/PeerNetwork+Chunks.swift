package import ChunkStore
package import Gossip
package import Support

/// Fetches chunks and layer deltas from peers.
extension PeerNetwork {
    package func isInOtherZone(_ node: NodeID) -> Bool {
        gossip.members.contains { $0.node == node && $0.zone != gossip.credentials.zone }
    }

    /// Fetches chunks of a blob from a peer and verifies their hashes.
    /// - Parameter ids: at most `PeerRequest.chunkLimit`, and at most 1 MiB of chunks.
    /// - Throws: `PeerFailure` unless all chunks arrived.
    package func chunks(
        _ ids: [ChunkID], of digest: Digest, _ request: ContentRequest, at node: NodeID
    ) async throws(PeerFailure) -> [[UInt8]] {
        let reply = try await caller.call(
            .chunks(request, digest, ids), of: node,
            within: .piece(.seconds(3)))
        guard case .ok(let bytes) = reply else { throw .malformed("\(reply)") }
        let chunks: [[UInt8]]
        do throws(WireError) {
            chunks = try ChunkList.decode(bytes, count: ids.count)
        } catch {
            sentBadData(node, what: "invalid chunks of \(request): \(error)")
            throw .malformed("\(error)")
        }
        for (id, chunk) in zip(ids, chunks) where !chunk.isEmpty && ChunkID(of: chunk) != id {
            sentBadData(node, what: "delta transfer of \(request): chunk \(id) does not match its hash")
            throw .malformed("chunk hash mismatch")
        }
        guard !chunks.contains(where: \.isEmpty) else {
            throw .malformed("the peer no longer has data that the delta transfer needs")
        }
        return chunks
    }

    /// Sends a message about layer deltas to a member.
    /// - Parameter silence: how long the member may send nothing.
    package func callDelta(_ request: [UInt8], at node: NodeID, silence: Duration) async throws(PeerFailure)
        -> PeerReply
    {
        try await caller.callWithRetries(.layerDelta(request), of: node, within: .piece(silence))
    }
}
