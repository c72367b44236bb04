internal import Gossip
internal import Support

/// Reads a body from peers one piece after another, at the pace of its caller. The pieces are not verified, so
/// the caller must verify the whole body.
package struct OrderedReader: Sendable {
    private let ask: ContentRequest
    private let transfer: TransferKey
    private var unread: Range<Int64>
    /// The peers that have not failed yet, nearest first.
    private var nodes: ArraySlice<NodeID>
    private let caller: any PeerCaller
    private let timeout: PeerTransfer.Timeouts

    init(
        _ ask: ContentRequest, _ transfer: TransferKey, range: Range<Int64>, nodes: [NodeID],
        caller: any PeerCaller, timeout: PeerTransfer.Timeouts
    ) {
        (self.ask, self.transfer, unread, self.nodes) = (ask, transfer, range, nodes[...])
        (self.caller, self.timeout) = (caller, timeout)
    }

    /// Returns the bytes up to the end of the next piece, or nil at the end of the body.
    package mutating func next() async throws(PeerTransferFailure) -> [UInt8]? {
        guard !unread.isEmpty else { return nil }
        let piece = Int(unread.lowerBound / PeerExchange.pieceLength)
        let range = PieceList.range(of: piece, size: unread.upperBound).clamped(to: unread)
        while let node = nodes.first {
            if let bytes = await read(range, at: node) {
                unread = range.upperBound..<unread.upperBound
                return bytes
            }
            nodes.removeFirst()
        }
        throw .nobodyLeft("none sent the bytes at offset \(range.lowerBound)")
    }

    /// Waits for the range while the peer's own download of the body makes progress.
    private func read(_ range: Range<Int64>, at node: NodeID) async -> [UInt8]? {
        var (known, deadline) = (Int64(0), ContinuousClock.now + timeout.feeding)
        while .now < deadline, !Task.isCancelled {
            let request = PeerRequest.bytes(ask, transfer, range)
            switch try? await caller.callWithRetries(request, of: node, within: .piece(timeout.piece)) {
            case .ok(let bytes)?: return bytes.count == range.count ? bytes : nil
            case .notCached?: break
            default: return nil
            }
            guard let present = await presentBytes(at: node, beyond: known) else { return nil }
            if present > known { (known, deadline) = (present, .now + timeout.feeding) }
            try? await Task.sleep(for: .milliseconds(5))
        }
        return nil
    }

    /// Returns the number of bytes that the peer has, or nil if it will get no more.
    private func presentBytes(at node: NodeID, beyond known: Int64) async -> Int64? {
        let request = PeerRequest.find(
            ask, knownBytes: known, knownPieces: PieceList.pieceCount(of: unread.upperBound),
            timeout: UInt32(timeout.poll / .milliseconds(1)), wantsBytes: false)
        let reply = try? await caller.call(request, of: node, within: .small(timeout.answer + timeout.poll))
        guard case .ok(let encoded)? = reply, let found = try? FindResponse(parsing: encoded),
            found.transfer == transfer
        else { return nil }
        let present = found.present.reduce(0) { $0 + $1.upperBound - $1.lowerBound }
        return found.isFed || present > known ? present : nil
    }
}
