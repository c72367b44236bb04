package import Gossip
internal import Support

/// Reads a body from peers one piece after another, at the pace of its caller. The pieces are not verified, so
/// the caller must verify the whole body.
package struct OrderedReader: Sendable {
    private enum Outcome {
        case bytes([UInt8])
        case busy
        case failed
    }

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
    /// - Throws: `busy` if the peers that are left are busy. The call may then be repeated.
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
        for node in nodes {
            let outcome = await read(range, at: node)
            if case .bytes(let bytes) = outcome {
                unread = range.upperBound..<unread.upperBound
                return bytes
            }
            nodes.removeFirst()
            if case .busy = outcome { nodes.append(node) }
        }
        throw nodes.isEmpty ? .nobodyLeft("none sent the bytes at offset \(range.lowerBound)") : .busy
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
                            range, of: ask, transfer, from: node,
                            within: .piece(timeout.piece).allowingWork(for: timeout.work))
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
    private func read(_ range: Range<Int64>, at node: NodeID) async -> Outcome {
        var known: Int64 = 0
        var deadline = clock.now + timeout.feeding
        while !Task.isCancelled {
            switch await call(.bytes(ask, transfer, range), of: node, within: .piece(timeout.piece)) {
            case .ok(let bytes)?: return bytes.count == range.count ? .bytes(bytes) : .failed
            case .busy?: return .busy
            case .notCached?: break
            default: return .failed
            }
            let poll = PeerRequest.find(
                ask, knownBytes: known, knownPieces: PieceList.pieceCount(of: size),
                timeout: UInt32(timeout.poll / .milliseconds(1)), wantsBytes: false)
            let reply = await call(poll, of: node, within: .small(timeout.answer + timeout.poll))
            if case .busy? = reply { return .busy }
            guard case .ok(let encoded)? = reply, let found = try? FindResponse(parsing: encoded),
                found.transfer == transfer
            else { return .failed }
            let present = found.present.reduce(0) { $0 + $1.upperBound - $1.lowerBound }
            if present > known {
                known = present
                deadline = clock.now + timeout.feeding
            } else if !found.isFed || clock.now >= deadline {
                return .failed
            }
            try? await clock.sleep(for: .milliseconds(5))
        }
        return .failed
    }

    private func call(_ request: PeerRequest, of node: NodeID, within limit: CallTimeout) async
        -> PeerReply?
    {
        try? await caller.callWithRetries(
            request, of: node, within: limit.allowingWork(for: timeout.work), clock: clock)
    }
}
