package import ChunkStore
package import Deflate
package import Gossip
package import Support

/// Fetches chunks and chunk deltas from peers.
extension PeerNetwork {
    /// Returns the throughput of a member of another zone in bytes per second, or 0 if it has not been
    /// measured. Returns nil for a member of this zone.
    package func rate(ofFar node: NodeID) -> Double? {
        guard let member = gossip.members.first(where: { $0.node == node }),
            member.zone != gossip.credentials.zone
        else { return nil }
        return member.throughput ?? 0
    }

    /// Fetches chunks of a blob from a peer and verifies their hashes.
    /// - Parameters:
    ///   - ids: at most `PeerRequest.chunkLimit`, and at most 1 MiB of chunks.
    ///   - packed: whether the chunks are compressed in transit.
    /// - Throws: `PeerFailure` unless all chunks arrived.
    package func chunks(
        _ ids: [ChunkID], of digest: Digest, _ request: ContentRequest, at node: NodeID, packed: Bool = false
    ) async throws(PeerFailure) -> [[UInt8]] {
        let reply = try await caller.call(
            packed ? .packedChunks(request, digest, ids) : .chunks(request, digest, ids), of: node,
            within: .piece(.seconds(3)))
        guard case .ok(let bytes) = reply else { throw .malformed("\(reply)") }
        let chunks: [[UInt8]]
        do throws(WireError) {
            chunks = try ChunkList.decode(packed ? ChunkList.unpack(bytes) : bytes, count: ids.count)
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

    /// Fetches a `BinaryDelta` for each chunk, in order, against a base layer that both sides have.
    /// - Returns: nil if the peer lacks the base layer or runs an earlier version.
    /// - Throws: `PeerFailure` if the peer does not respond.
    package func deltas(
        _ chunks: [DeltaChunkRequest], of digest: Digest, _ request: ContentRequest,
        deltaBase: ContentRequest,
        opening streams: [ExpandedRange] = [], at node: NodeID
    ) async throws(PeerFailure) -> [[UInt8]]? {
        let reply = try await caller.call(
            .deltas(request, digest, deltaBase: deltaBase, opening: streams, chunks), of: node,
            within: .piece(.seconds(3)))
        switch reply {
        case .ok(let bytes):
            do throws(WireError) {
                return try ChunkList.decode(ChunkList.unpack(bytes), count: chunks.count)
            } catch { throw .malformed("\(error)") }
        case .notCached, .unsupported: return nil
        default: throw .malformed("\(reply)")
        }
    }
}
