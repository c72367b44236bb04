package import Gossip

/// A pure scheduler that decides which bytes to request from which holder: events and the time go in, requests
/// come out (Sources/Cache/sources.md).
///
/// A request asks for a piece, or for a part of one if the holder is slow or unmeasured. Each holder gets its next
/// request when it has answered an earlier one, so holders contribute in proportion to their rates. `FetchRound`
/// chooses the requests.
package struct FetchPlan: Sendable {
    package struct Limits: Sendable {
        /// The number of bytes ahead of the lowest reader that are fetched first.
        package var window: Int64 = 8 << 20
        /// The maximum number of outstanding requests to a neighbor. Another zone may have twice as many.
        package var perPeer = 8
        /// The maximum number of pieces' worth of bytes in flight.
        package var atOnce = 32
        /// The maximum size of a request to another zone, in bytes.
        package var remotePart = FetchPlan.pieceLength
        /// A peer is dropped after this many consecutive failures.
        package var failures = 3

        package init() {}
    }

    /// A request for bytes within one piece. It must end in `arrived` or `failed`.
    package struct Request: Hashable, Sendable {
        package let node: NodeID
        package let piece: Int
        package let range: Range<Int64>
        /// The number of times that the piece has started over. Bytes of different attempts must not be joined.
        package let attempt: Int
        let peer: Int
        let number: Int
    }

    /// What the bytes of a response are good for.
    package enum Arrival: Hashable, Sendable {
        /// Another holder was faster, or the piece has started over.
        case redundant
        case part
        /// They complete the piece. The caller verifies it, and calls `have` or `reject`.
        case piece
    }

    package static let pieceLength: Int64 = 1 << 20
    /// The number of new bytes that count as a peer's progress before it completes a piece.
    private static let growth: Int64 = 16 << 10
    /// The interval at which outstanding requests are compared with what other peers could do.
    private static let reviewInterval = Duration.milliseconds(20)

    package var limits: Limits
    package var ranking: SourceRanking
    var ledger: PieceLedger
    var peers: [FetchPeer] = []
    /// The number of pieces whose digests are known.
    private(set) var listed = 0
    var requestCount = 0
    var bottleneck = BottleneckTest()

    package init(size: Int64, limits: Limits = Limits(), ranking: SourceRanking = SourceRanking()) {
        (self.limits, self.ranking) = (limits, ranking)
        ledger = PieceLedger(size: size)
    }

    package var size: Int64 { ledger.size }
    package var isDone: Bool { ledger.isDone }
    package var pieceCount: Int { ledger.pieceCount }
    /// The peers that have not been dropped.
    package var nodes: [NodeID] { peers.filter { !$0.isDropped }.map(\.node) }
    /// Whether a request is outstanding or a piece is being verified.
    package var isWaiting: Bool { peers.contains { !$0.pending.isEmpty } || ledger.verifying > 0 }
    /// Whether a peer has bytes that are not requested yet, even if their digest is not known.
    package var hasOpen: Bool {
        peers.contains { peer in
            !peer.isDropped
                && (ledger.begun.contains { !$0.open.isEmpty && peer.has.contains($0.piece) }
                    || PieceSet.first(in: 0..<pieceCount) { peer.has.words[$0] & ledger.untouched.words[$0] }
                        != nil)
        }
    }

    // MARK: holders

    /// Adds a member, at any time. Of holders that seem equal, the one that was added first is preferred.
    package mutating func add(_ holder: SourceEstimate) {
        guard let node = holder.id.node, position(of: node) == nil else { return }
        peers.append(FetchPeer(node, holder, pieceCount: pieceCount))
    }

    /// Records the ranges that a peer has; nil means the whole body.
    /// - Returns: whether the peer has gained data that this node lacks.
    @discardableResult
    package mutating func note(_ present: [Range<Int64>]?, at node: NodeID) -> Bool {
        guard let peer = position(of: node), !peers[peer].isWhole else { return false }
        let runs = present ?? [0..<size]
        peers[peer].isWhole = present == nil
        var grew = false
        for run in runs {
            let pieces = ledger.pieces(within: run)
            grew =
                grew
                || PieceSet.first(in: pieces) { ledger.lacking.words[$0] & ~peers[peer].has.words[$0] } != nil
            peers[peer].has.insert(pieces)
        }
        // On a slow link a piece takes long to complete, so partial growth also counts as progress.
        if ledger.lackingBytes(in: runs) >= ledger.lackingBytes(in: peers[peer].counted) + Self.growth {
            peers[peer].counted = runs
            grew = true
        }
        return grew && !peers[peer].isDropped
    }

    /// Stops using a peer that sent bad data or is unreachable.
    package mutating func drop(_ node: NodeID) {
        guard let peer = position(of: node) else { return }
        peers[peer].isDropped = true
        for position in ledger.begun.indices where ledger.begun[position].owner == peer {
            release(at: position)
        }
    }

    /// Reinstates a dropped peer after another peer turned out to be at fault.
    package mutating func forgive(_ node: NodeID) {
        if let peer = position(of: node) { peers[peer].isDropped = false }
    }

    private func position(of node: NodeID) -> Int? { peers.firstIndex { $0.node == node } }

    // MARK: pieces

    /// Sets the number of pieces whose digests are known. Only those can be verified, so only those are
    /// requested.
    package mutating func list(_ count: Int) { listed = max(listed, min(count, pieceCount)) }

    /// Discards the piece list. Nothing is requested until there is a new one.
    package mutating func forgetList() { listed = 0 }

    /// Marks a piece as present and verified, regardless of its source.
    package mutating func have(_ piece: Int) { ledger.finish(piece) }

    /// Records that an untouched piece lacks only `gaps`, because an earlier transfer has left the rest.
    package mutating func resume(_ piece: Int, gaps: [Range<Int64>]) {
        guard ledger.untouched.contains(piece) else { return }
        let whole = ledger.range(of: piece)
        // Only a response leads to the verification, so at least one byte is requested.
        let gaps = gaps.isEmpty ? [whole.upperBound - 1..<whole.upperBound] : gaps
        let position = ledger.begin(piece)
        for run in RangeSet(whole).subtracting(RangeSet(gaps)).ranges { ledger.add(run, at: position) }
    }

    /// Discards a piece that has failed verification. It is fetched again from a single peer, so that a second
    /// failure shows who is at fault.
    package mutating func reject(_ piece: Int) {
        if let position = ledger.position(of: piece) { ledger.restart(at: position) }
    }

    /// Lets other peers continue a piece.
    private mutating func release(at position: Int) {
        ledger.begun[position].owner = nil
        if ledger.begun[position].attempt > 0, !ledger.begun[position].missing.isEmpty {
            ledger.restart(at: position)
        }
    }

    // MARK: requests

    /// Returns the requests to send now. Call it after each event, and at `nextWake`.
    /// - Parameter reader: the lowest offset at which a reader is waiting.
    package mutating func requests(reader: Int64, now: GossipTime, rng: inout GossipRandom) -> [Request] {
        let nearest = nearestRemote(now: now)
        bottleneck.advance(peers, nearest: nearest, missing: ledger.missingBytes, now: now)
        let round = FetchRound(self, nearest: nearest, reader: reader, now: now)
        return round.run(&self, rng: &rng)
    }

    /// Returns when `requests` may have news although no event has occurred.
    package func nextWake(after now: GossipTime) -> GossipTime {
        let retry = peers.lazy.filter { !$0.isDropped }.map(\.notBefore).filter { $0 > now }.min()
        // A peer's rate falls with its silence, so another one may take over its work at any moment.
        let isContested = peers.count > 1 && peers.contains { !$0.pending.isEmpty }
        return min(retry ?? .distantFuture, isContested ? now + Self.reviewInterval : .distantFuture)
    }

    /// Returns whether a request to a peer may take long without keeping the others from its bytes.
    package func mayWait(for node: NodeID) -> Bool {
        // Other zones repeat nothing over a link on which bytes matter.
        !ranking.savesBytes || !peers.contains { $0.node != node && $0.isRemote && !$0.isDropped }
    }

    /// Returns a peer that has been found to fill a shared link since the last call (`SourceEstimate.fillsLink`).
    package mutating func takeLinkFiller() -> NodeID? { bottleneck.finding.take().map { peers[$0].node } }

    /// Returns the position of the nearest peer in another zone that has the whole body.
    private func nearestRemote(now: GossipTime) -> Int? {
        var nearest: (peer: Int, trip: Double)?
        for peer in peers.indices
        where peers[peer].isRemote && peers[peer].isWhole && peers[peer].isUsable(now: now) {
            // Round trips that differ by little are noise, and the earlier peer counts as nearer.
            let trip = peers[peer].roundTrip
            if nearest.map({ trip * 1.2 + 0.001 < $0.trip }) ?? true { nearest = (peer, trip) }
        }
        return nearest?.peer
    }

    @discardableResult
    package mutating func arrived(_ request: Request, now: GossipTime) -> Arrival {
        guard let pending = peers[request.peer].remove(request) else { return .redundant }
        peers[request.peer].answered(pending, isAlone: peers.count == 1, now: now)
        guard let position = position(of: request), ledger.add(request.range, at: position) > 0 else {
            return .redundant
        }
        return ledger.begun[position].missing.isEmpty ? .piece : .part
    }

    /// - Parameter pause: the backoff that the peer requested.
    package mutating func failed(_ request: Request, pause: Duration? = nil, now: GossipTime) {
        guard let pending = peers[request.peer].remove(request) else { return }
        peers[request.peer].failed(pending, pause: pause, now: now)
        if let position = position(of: request) {
            var open = ledger.begun[position].missing
            for other in peers.lazy.flatMap(\.pending) where other.request.attempt == request.attempt {
                open.remove(contentsOf: other.request.range)
            }
            ledger.begun[position].open = open
            if ledger.begun[position].owner == request.peer { release(at: position) }
        }
        if peers[request.peer].failures >= limits.failures { drop(request.node) }
    }

    /// Returns the position of the begun piece to which a request still contributes.
    func position(of request: Request) -> Int? {
        ledger.position(of: request.piece).flatMap { ledger.begun[$0].attempt == request.attempt ? $0 : nil }
    }
}
