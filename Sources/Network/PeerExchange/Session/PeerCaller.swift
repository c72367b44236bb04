package import Gossip

/// A client that sends requests to peers.
package protocol PeerCaller: Sendable {
    /// Sends a request to a member and waits for its reply.
    /// - Throws: `PeerFailure`; the member may or may not have received the request.
    func call(
        _ request: PeerRequest, of peer: NodeID, within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply

    /// Requests a piece from a member, or only the parts of it that this node lacks.
    func piece(
        _ piece: PieceRequest, of peer: NodeID, within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply

    /// The partial pieces left by interrupted transfers.
    var begunPieces: PartialPieceStore? { get }

    /// Returns whether traffic from a member avoids the WAN.
    func isNear(_ peer: NodeID) -> Bool
}

extension PeerCaller {
    package func piece(
        _ piece: PieceRequest, of peer: NodeID, within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply {
        try await call(piece.request, of: peer, within: timeout)
    }

    package var begunPieces: PartialPieceStore? { nil }

    package func isNear(_ peer: NodeID) -> Bool { true }
}

/// A request for a piece of a body, with its digest from the signed piece list.
package struct PieceRequest: Sendable {
    package let ask: ContentRequest
    package let transfer: TransferKey
    package let range: Range<Int64>
    package let digest: [UInt8]
    /// Reads the parts of the piece that are already present, each with its offset.
    package let cached: @Sendable () async -> [(start: Int64, bytes: [UInt8])]

    package init(
        _ request: ContentRequest, _ transfer: TransferKey, _ range: Range<Int64>, digest: [UInt8],
        cached: @escaping @Sendable () async -> [(start: Int64, bytes: [UInt8])] = { [] }
    ) {
        (self.ask, self.transfer, self.range) = (request, transfer, range)
        (self.digest, self.cached) = (digest, cached)
    }

    package var request: PeerRequest { .bytes(ask, transfer, range) }
}

/// The timeouts for a reply.
package struct CallTimeout: Hashable, Sendable {
    /// How long the peer may send no part of any reply.
    package var silence: Duration
    /// The total timeout of the call, which applies even while data is arriving.
    package var inAll: Duration

    package init(silence: Duration, inAll: Duration) { (self.silence, self.inAll) = (silence, inAll) }

    /// Returns the timeouts for a small reply, which may be queued behind larger ones.
    package static func small(_ silence: Duration) -> CallTimeout {
        CallTimeout(silence: silence, inAll: silence * 4)
    }

    /// Returns the timeouts for a reply of up to one piece, which a link of 140 kbit/s delivers in time.
    package static func piece(_ silence: Duration) -> CallTimeout {
        CallTimeout(silence: silence, inAll: silence * 20)
    }
}
