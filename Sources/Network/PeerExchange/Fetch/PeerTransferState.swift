package import Gossip
internal import Support

/// The state machine of a transfer from peers. Peers' responses and the time go in; requests, penalties and
/// the decision to give up come out.
package struct PeerTransferState: Sendable {
    package enum Effect: Hashable, Sendable {
        /// A part of the piece list is valid, so this node can serve it to other peers.
        case share(PieceList.Part)
        /// The list restarts with another supplier, which invalidates the parts shared so far.
        case forgetList
        /// The peer's list has an invalid signature or differs from another peer's.
        case wrongList(NodeID)
        /// The peer's bytes for a piece are confirmed to be wrong.
        case wrongPiece(NodeID, Int)
    }

    package struct Query: Sendable {
        package let piece: Int
        package let digest: [UInt8]
        package let node: NodeID
    }

    private let timeout: PeerTransfer.Timeouts
    private var plan: FetchPlan
    private var judge: PieceArbiter
    /// When data last arrived or a peer last gained data.
    private var progress: GossipTime
    /// The time since which piece requests have received only busy responses.
    private var busySince: GossipTime?
    /// Whether a peer was too busy to report its ranges and no peer has reported since.
    private var awaitsRanges = false
    /// The peers that are fetching the body from upstream.
    private var fed: [NodeID]
    private var lastReason = "no peer responded"
    private var effects: [Effect] = []

    /// - Parameters:
    ///   - nodes: the peers that may have the body; the first supplies the piece list.
    ///   - isFed: whether the first peer is fetching from upstream.
    ///   - present: the ranges that this node already has.
    package init(
        _ transfer: TransferKey, size: Int64, from nodes: [NodeID], isFed: Bool, present: [Range<Int64>] = [],
        in cluster: ClusterID, _ timeout: PeerTransfer.Timeouts, now: GossipTime
    ) {
        self.timeout = timeout
        plan = FetchPlan(size: size)
        judge = PieceArbiter(transfer: transfer, size: size, cluster: cluster, supplier: nodes.first)
        progress = now
        fed = isFed ? Array(nodes.prefix(1)) : []
        for piece in 0..<plan.pieceCount {
            let range = PieceList.range(of: piece, size: size)
            if present.contains(where: { $0.clamped(to: range) == range }) { plan.have(piece) }
        }
        for node in nodes { plan.add(node) }
    }

    package var isDone: Bool { plan.isDone }
    /// Returns a piece's digest from the piece list, or nil if it is not known yet.
    package func digest(of piece: Int) -> [UInt8]? { judge.digest(of: piece) }
    /// The peer that supplies the piece list, and the number of digests received from it.
    package var list: (supplier: NodeID?, known: Int) { (judge.supplier, judge.readCount) }

    /// Returns the effects produced since the last call.
    package mutating func drainEffects() -> [Effect] {
        defer { effects = [] }
        return effects
    }

    /// Handles a peer's report of the ranges that it has.
    /// - Parameters:
    ///   - present: the ranges, or nil for the whole body.
    ///   - part: a part of the peer's piece list.
    ///   - isFed: whether the peer is fetching from upstream.
    /// - Throws: if the peers' piece lists cannot describe the same body.
    package mutating func note(
        _ node: NodeID, has present: [Range<Int64>]?, _ part: PieceList.Part?, isFed: Bool, now: GossipTime
    ) throws(PeerTransferFailure) {
        if let part {
            switch judge.read(part, from: node) {
            case .ignored: break
            case .taken(let isNews):
                effects.append(.share(part))
                if isNews { progress = now }
                plan.list(judge.digestCount)
            case .signedByAnother: effects.append(.forgetList)
            case .refused:
                effects.append(.wrongList(node))
                plan.drop(node)
                changeSupplier()
            case .contradicts:
                throw .nobodyLeft("the peers report different checksums for the same content")
            }
        }
        awaitsRanges = false
        if plan.note(present, at: node) { progress = now }
        fed.removeAll { $0 == node }
        if isFed, plan.nodes.contains(node) { fed.append(node) }
    }

    /// Records that a peer is too busy to report its ranges.
    package mutating func recordBusyPeer() { awaitsRanges = true }

    /// Drops a peer that does not have the body or is unreachable.
    package mutating func lose(_ node: NodeID, _ reason: String) {
        lastReason = "\(node): \(reason)"
        plan.drop(node)
        fed.removeAll { $0 == node }
        if node == judge.supplier { changeSupplier() }
    }

    /// Handles the result of a piece request.
    package mutating func end(_ question: Query, _ outcome: PeerTransfer.Outcome, now: GossipTime) {
        let (piece, node) = (question.piece, question.node)
        switch outcome {
        case .written:
            progress = now
            busySince = nil
            plan.arrived(piece, from: node, now: now)
            // The list was right about this piece, so any peer that sent different bytes is at fault.
            convict(judge.wrote(piece, by: question.digest), of: piece)
        case .differs(let actual):
            plan.failed(piece, from: node, now: now)
            switch judge.differs(piece, from: node, by: question.digest, actual: actual) {
            case .moot: break
            case .accused: plan.drop(node)
            case .withdrawn(let withdrawal):
                convict(withdrawal.convicted, of: piece)
                for liar in withdrawal.badPeers { plan.drop(liar) }
                for innocent in withdrawal.cleared { plan.forgive(innocent) }
                plan.forgetList()
                changeSupplier()
            }
        case .busy(let pause):
            busySince = busySince ?? now
            plan.failed(piece, from: node, pause: pause, now: now)
        case .failed(let reason):
            lastReason = "\(node): \(reason)"
            plan.failed(piece, from: node, now: now)
        }
    }

    private mutating func convict(_ nodes: [NodeID], of piece: Int) {
        effects += nodes.map { .wrongPiece($0, piece) }
    }

    private mutating func changeSupplier() {
        judge.switchSupplier(to: plan.nodes.first)
        effects.append(.forgetList)
    }

    /// Returns the next request, or nil if there is none at present.
    /// - Parameter reader: the lowest offset at which a reader is waiting.
    package mutating func next(reader: Int64, now: GossipTime, rng: inout GossipRandom) -> Query? {
        guard let (piece, node) = plan.next(reader: reader, now: now, rng: &rng),
            let digest = judge.digest(of: piece)
        else { return nil }
        return Query(piece: piece, digest: digest, node: node)
    }

    /// Returns the reason to give up, or nil if the transfer should continue.
    package mutating func failure(now: GossipTime) -> PeerTransferFailure? {
        if let busySince, now - busySince > timeout.growth { return .busy }
        if plan.nodes.isEmpty { return .nobodyLeft(lastReason) }
        // Requests in flight have their own timeout, because a piece may take long on a slow link.
        if plan.isWaiting { progress = now }
        let isOrphan = !awaitsRanges && fed.isEmpty && !plan.isWaiting && !plan.hasOpen
        let limit = isOrphan ? timeout.orphaned : fed.isEmpty ? timeout.growth : timeout.feeding
        guard now - progress > limit else { return nil }
        return isOrphan ? .orphaned : awaitsRanges ? .busy : .stalled
    }
}
