package import Gossip
package import Support

/// Reads content from the one member that has offered a copy of it.
extension PeerNetwork {
    /// How long a range may take to arrive at a member that is still downloading the content.
    private static let arrivalTimeout = Duration.seconds(300)

    /// Reads at most one piece of a blob, and waits for it if the member is busy or still receives the blob.
    /// - Returns: the unverified bytes, or the member's reply if it has none.
    /// - Throws: if the member does not respond.
    package func read(
        _ range: Range<Int64>, of digest: Digest, under name: ReferenceName, at node: NodeID
    ) async throws(PeerFailure) -> PeerReply {
        let request = ContentRequest(.blob(digest), under: name)
        let deadline = clock.now + Self.arrivalTimeout
        var mayArrive = true
        while true {
            let reply = try await caller.call(
                .bytes(request, .digest(digest), range), of: node, within: .piece(.seconds(20)))
            switch reply {
            case .busy: break
            case .notCached where mayArrive: mayArrive = try await isIncomplete(request, at: node)
            default: return reply
            }
            guard clock.now < deadline, (try? await clock.sleep(for: .milliseconds(50))) != nil
            else { throw .timedOut }
        }
    }

    private func isIncomplete(_ request: ContentRequest, at node: NodeID) async throws(PeerFailure) -> Bool {
        let find = PeerRequest.find(
            request, knownBytes: 0, knownPieces: PieceList.pieceLimit, timeout: 0, wantsBytes: false)
        guard case .ok(let bytes) = try await caller.call(find, of: node, within: .small(.seconds(5))) else {
            return false
        }
        return (try? FindResponse(parsing: bytes))?.isComplete == false
    }
}
