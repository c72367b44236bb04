package import Gossip

/// A client that sends requests to peers.
package protocol PeerCaller: Sendable {
    /// Sends a request to a member and waits for its reply.
    /// - Throws: `PeerFailure`; the member may or may not have received the request.
    func call(
        _ request: PeerRequest, of peer: NodeID, within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply

    /// Requests bytes of a body in one call, after the earlier requests for that body.
    func part(
        _ range: Range<Int64>, of request: ContentRequest, _ transfer: TransferKey, from peer: NodeID,
        within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply

    /// The maximum size of a part from another zone under the current bandwidth limit, in bytes.
    var remotePartLimit: Int64 { get }

    /// The partial pieces left by interrupted transfers.
    var begunPieces: PartialPieceStore? { get }

    /// Returns whether traffic from a member avoids the WAN.
    func isNear(_ peer: NodeID) -> Bool
}

extension PeerCaller {
    package func part(
        _ range: Range<Int64>, of request: ContentRequest, _ transfer: TransferKey, from peer: NodeID,
        within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply {
        try await call(.bytes(request, transfer, range), of: peer, within: timeout)
    }

    func answersPing(_ peer: NodeID, within silence: Duration) async -> Bool {
        (try? await call(.ping, of: peer, within: .small(silence))) != nil
    }

    package var remotePartLimit: Int64 { .max }

    package var begunPieces: PartialPieceStore? { nil }

    package func isNear(_ peer: NodeID) -> Bool { true }
}

/// The timeouts for a reply.
package struct CallTimeout: Hashable, Sendable {
    /// How long the peer may send no part of any reply.
    package var silence: Duration
    /// The total timeout of the call, which applies even while data is arriving.
    package var inAll: Duration
    /// Replaces a shorter `silence` for as long as the peer answers pings. It may have to recompress the content.
    package var work = Duration.zero

    package init(silence: Duration, inAll: Duration) { (self.silence, self.inAll) = (silence, inAll) }

    /// Returns the same timeouts with another limit for `work`.
    package func allowingWork(for work: Duration) -> CallTimeout {
        var timeout = self
        timeout.work = work
        return timeout
    }

    /// Returns the timeouts for a small reply, which may be queued behind larger ones.
    package static func small(_ silence: Duration) -> CallTimeout {
        CallTimeout(silence: silence, inAll: silence * 4)
    }

    /// Returns the timeouts for a reply of up to one piece, which a link of 140 kbit/s delivers in time.
    package static func piece(_ silence: Duration) -> CallTimeout {
        CallTimeout(silence: silence, inAll: silence * 20)
    }
}
