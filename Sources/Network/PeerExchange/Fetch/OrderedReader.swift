package import Gossip
internal import Support

/// Reads a body from peers one piece after another, at the pace of its caller. The pieces are not verified, so
/// the caller must verify the whole body.
package struct OrderedReader: Sendable {
    /// The bytes with which peers are compared. They exceed the usual burst of a traffic shaper.
    private static let trialSize: Int64 = 128 << 10

    private let ask: ContentRequest
    private let transfer: TransferKey
    private let size: Int64
    private var unread: Range<Int64>
    /// The peers that have not failed yet, the soonest first.
    private var nodes: ArraySlice<NodeID>
    private let caller: any PeerCaller
    private let timeout: PeerTransfer.Timeouts
    private let clock: any MonotonicClock
    private var needsTrial: Bool

    /// - Parameter isOrderKnown: whether to read from the first peer without comparing it with the others.
    init(
        _ ask: ContentRequest, _ transfer: TransferKey, size: Int64, range: Range<Int64>, nodes: [NodeID],
        isOrderKnown: Bool, caller: any PeerCaller, timeout: PeerTransfer.Timeouts, clock: any MonotonicClock
    ) {
        self.size = size
        self.clock = clock
        needsTrial = !isOrderKnown && nodes.count > 1 && range.count > 2 * Self.trialSize
        (self.ask, self.transfer, unread, self.nodes) = (ask, transfer, range, nodes[...])
        (self.caller, self.timeout) = (caller, timeout)
    }

    /// The peer that has sent the last bytes.
    package var sender: NodeID? { nodes.first }

    /// Returns the bytes up to the end of the next piece, or nil at the end of the range.
    package mutating func next() async throws(PeerTransferFailure) -> [UInt8]? {
        guard !unread.isEmpty else { return nil }
        let piece = Int(unread.lowerBound / PeerExchange.pieceLength)
        let range = PieceList.range(of: piece, size: size).clamped(to: unread)
        if needsTrial {
            needsTrial = false
            if let (node, bytes) = await race(
                for: range.lowerBound..<min(range.upperBound, range.lowerBound + Self.trialSize))
            {
                nodes = [node] + nodes.filter { $0 != node }
                unread = range.lowerBound + Int64(bytes.count)..<unread.upperBound
                return bytes
            }
        }
        while let node = nodes.first {
            if let bytes = await read(range, at: node) {
                unread = range.upperBound..<unread.upperBound
                return bytes
            }
            nodes.removeFirst()
        }
        throw .nobodyLeft("none sent the bytes at offset \(range.lowerBound)")
    }

    /// Requests a range from all peers, and returns the first response.
    private func race(for range: Range<Int64>) async -> (NodeID, [UInt8])? {
        await withTaskGroup(of: (NodeID, PeerReply?).self) { group in
            defer { group.cancelAll() }
            for node in nodes {
                group.addTask {
                    (
                        node,
                        try? await caller.part(
                            range, of: ask, transfer, from: node, within: .piece(timeout.piece))
                    )
                }
            }
            for await case (let node, .ok(let bytes)?) in group where bytes.count == range.count {
                return (node, bytes)
            }
            return nil
        }
    }

    /// Waits for the range while the peer's own download of the body makes progress.
    private func read(_ range: Range<Int64>, at node: NodeID) async -> [UInt8]? {
        var (known, deadline) = (Int64(0), clock.now + timeout.feeding)
        while clock.now < deadline, !Task.isCancelled {
            let request = PeerRequest.bytes(ask, transfer, range)
            switch try? await caller.callWithRetries(
                request, of: node, within: .piece(timeout.piece), clock: clock)
            {
            case .ok(let bytes)?: return bytes.count == range.count ? bytes : nil
            case .notCached?: break
            default: return nil
            }
            guard let present = await presentBytes(at: node, beyond: known) else { return nil }
            if present > known { (known, deadline) = (present, clock.now + timeout.feeding) }
            try? await clock.sleep(for: .milliseconds(5))
        }
        return nil
    }

    /// Returns the number of bytes that the peer has, or nil if it will get no more.
    private func presentBytes(at node: NodeID, beyond known: Int64) async -> Int64? {
        let request = PeerRequest.find(
            ask, knownBytes: known, knownPieces: PieceList.pieceCount(of: size),
            timeout: UInt32(timeout.poll / .milliseconds(1)), wantsBytes: false)
        let reply = try? await caller.call(request, of: node, within: .small(timeout.answer + timeout.poll))
        guard case .ok(let encoded)? = reply, let found = try? FindResponse(parsing: encoded),
            found.transfer == transfer
        else { return nil }
        let present = found.present.reduce(0) { $0 + $1.upperBound - $1.lowerBound }
        return found.isFed || present > known ? present : nil
    }
}
