package import ChunkStore
package import Support

/// The content that this node can serve to peers, whether cached or still being downloaded.
package protocol LocalContent: Sendable {
    /// Looks up content for a peer, applying the access rules.
    func find(_ ask: ContentRequest, for peer: PeerIdentity) async -> FindResult

    /// Answers a request about a parked download, applying the access rules.
    func partial(_ request: PartialRequest, for peer: PeerIdentity) async throws -> PeerReply

    /// Ends the verification of stored content whose bytes a peer has rejected.
    /// - Returns: the content's digest, or nil if the report is ignored.
    func noteRejection(of request: ContentRequest, by peer: PeerIdentity) async throws -> Digest?

    /// Returns the last result that this node's own upstream returned for a mutable name, never one learned
    /// from peers.
    func statement(for name: ReferenceName, for peer: PeerIdentity) async -> Reference?

    /// Answers a request for a statement with its order, or a notice of a new answer.
    /// - Parameter isNeighbor: whether the peer is in this node's zone.
    func statements(_ request: StatementRequest, for peer: PeerIdentity, isNeighbor: Bool) async -> PeerReply

    /// Returns the response of this node's HTTP server to a peer's tunneled request, or nil if this node is
    /// not a parent.
    func tunnel(_ request: TunneledRequest, for peer: PeerIdentity) async -> TunneledResponse?

    /// Answers a message about hosted content from a peer with the private role.
    func hosting(_ request: [UInt8], for peer: PeerIdentity) async -> PeerReply

    /// Answers a message about layer deltas.
    func layerDelta(_ request: [UInt8], for peer: PeerIdentity) async -> PeerReply
}

extension LocalContent {
    package func noteRejection(of request: ContentRequest, by peer: PeerIdentity) async throws -> Digest? {
        nil
    }

    package func partial(_ request: PartialRequest, for peer: PeerIdentity) async throws -> PeerReply {
        .unsupported
    }

    package func statements(_ request: StatementRequest, for peer: PeerIdentity, isNeighbor: Bool) async
        -> PeerReply
    { .unsupported }

    package func tunnel(_ request: TunneledRequest, for peer: PeerIdentity) async -> TunneledResponse? { nil }

    package func hosting(_ request: [UInt8], for peer: PeerIdentity) async -> PeerReply { .unsupported }

    package func layerDelta(_ request: [UInt8], for peer: PeerIdentity) async -> PeerReply { .unsupported }
}

package enum FindResult: Sendable {
    case notCached
    /// The content is cached, but this peer may not access it.
    case denied(reason: String)
    case cached(any LocalBody)
}

/// Identifies the bytes that a transfer reads.
package enum TransferKey: Hashable, Sendable {
    case digest(Digest)
    /// A download whose digest is not known yet, identified by 16 random bytes.
    case download([UInt8])
}

/// A body that a peer may read, either cached or being downloaded. Releasing it unregisters it as a reader of
/// the download.
package protocol LocalBody: Sendable {
    var metadata: ContentMetadata { get }
    var transfer: TransferKey { get }
    /// Whether all bytes are present.
    var isComplete: Bool { get }
    /// Whether more bytes are arriving from upstream.
    var isFed: Bool { get }
    /// Whether more bytes are arriving from peers.
    var isFollowing: Bool { get }
    /// The byte ranges that are present, in order.
    var present: [Range<Int64>] { get }
    /// The number of bytes in partially received pieces.
    var arriving: Int64 { get }
    /// Reads a range that is present.
    func read(_ range: Range<Int64>) async throws -> [UInt8]
    /// Returns SHA-256's states for the pieces that have been hashed, or nil if they would take another pass.
    func pieceStates() async throws -> PieceStates?
    /// Is called when a range is sent to the peer.
    func noteSent(_ range: Range<Int64>)
    /// Returns the unverified bytes of a range within a partially received piece.
    func begun(_ range: Range<Int64>) -> [UInt8]?
    /// Waits until more than `count` bytes are present, no more will arrive, or `timeout` has passed.
    func waitForMore(than count: Int64, within timeout: Duration) async
    /// Reports whether the body's transfer has failed, in which case different bytes may appear under the
    /// same key. The closure does not retain the body, so callers can keep it with data derived from the
    /// bytes.
    var hasFailed: @Sendable () -> Bool { get }
}

extension LocalBody {
    /// A cached body never changes.
    package var hasFailed: @Sendable () -> Bool { { false } }
    package var isFollowing: Bool { false }
    package var arriving: Int64 { 0 }
    package func pieceStates() async throws -> PieceStates? { nil }
    package func noteSent(_ range: Range<Int64>) {}
    package func begun(_ range: Range<Int64>) -> [UInt8]? { nil }

    /// The ranges to report as present. They include the beginnings of partial pieces, so that peers waiting
    /// for a piece on a slow WAN link can see progress.
    package var shown: [Range<Int64>] {
        let present = present
        var left = arriving
        guard left > 0, let size = metadata.size else { return present }
        var runs = present
        let front = present.first.map { $0.lowerBound == 0 ? $0.upperBound : 0 } ?? 0
        for piece in Int(front / PeerExchange.pieceLength)..<PieceList.pieceCount(of: size) where left > 0 {
            let range = PieceList.range(of: piece, size: size)
            guard !present.contains(where: { $0.overlaps(range) }) else { continue }
            let count = min(left, Int64(range.count) - 1)
            if count > 0 { runs.append(range.lowerBound..<range.lowerBound + count) }
            left -= count
        }
        return runs.sorted { $0.lowerBound < $1.lowerBound }.reduce(into: []) { joined, run in
            if let last = joined.last, run.lowerBound <= last.upperBound {
                joined[joined.count - 1] = last.lowerBound..<max(last.upperBound, run.upperBound)
            } else {
                joined.append(run)
            }
        }
    }
}
