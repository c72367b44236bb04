package import FetchPlanning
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
        /// The peer fills a link that it shares with farther zones.
        case fillsLink(NodeID)
    }

    package struct Query: Sendable {
        package let request: FetchPlan.Request
        /// The digest of the piece that the request is for.
        package let digest: [UInt8]
        /// Whether the peer may take `Timeouts.work` for its response.
        package let allowsWork: Bool
    }

    /// The result of a piece's verification.
    package enum Verdict: Sendable {
        /// - wrongSenders: the peers whose parts of an earlier attempt differ from the piece.
        case written(wrongSenders: [NodeID])
        /// The bytes do not match the piece list; they have this digest.
        /// - sender: nil if the bytes are from several sources.
        case differs([UInt8], sender: NodeID?)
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
    /// The peers that are fetching the body from upstream, or from a peer that has more of it.
    private var fed: [NodeID]
    /// The peers that have the whole body.
    private var complete: Set<NodeID> = []
    /// The peers whose last request for bytes has failed.
    private var failing: Set<NodeID> = []
    /// The peer with the whole body that owes a part of the piece list.
    private var hashing: NodeID?
    private var lastReason = "no peer responded"
    private var effects: [Effect] = []

    /// - Parameters:
    ///   - holders: the peers that may have the body; the first supplies the piece list.
    ///   - isFed: whether the first peer is fetching from upstream.
    ///   - present: the ranges that this node already has.
    package init(
        _ transfer: TransferKey, size: Int64, from holders: [SourceEstimate], isFed: Bool,
        present: [Range<Int64>] = [], ranking: SourceRanking = SourceRanking(), in cluster: ClusterID,
        _ timeout: PeerTransfer.Timeouts, now: GossipTime
    ) {
        let nodes = holders.compactMap(\.id.node)
        self.timeout = timeout
        plan = FetchPlan(size: size, ranking: ranking)
        judge = PieceArbiter(transfer: transfer, size: size, cluster: cluster, supplier: nodes.first)
        progress = now
        fed = isFed ? Array(nodes.prefix(1)) : []
        for piece in 0..<plan.pieceCount {
            let range = PieceList.range(of: piece, size: size)
            if present.contains(where: { $0.clamped(to: range) == range }) { plan.have(piece) }
        }
        for holder in holders { plan.add(holder) }
    }

    /// Takes on a further peer.
    package mutating func add(_ holder: SourceEstimate) {
        plan.add(holder)
        if judge.supplier == nil { changeSupplier() }
    }

    /// Records that a piece lacks only `gaps`, because an earlier transfer has left the rest.
    package mutating func resume(_ piece: Int, gaps: [Range<Int64>]) { plan.resume(piece, gaps: gaps) }

    package var isDone: Bool { plan.isDone }
    /// Whether a peer has more of the body or is receiving it.
    package var isSupplied: Bool { !fed.isEmpty || plan.isWaiting || plan.hasOpen }
    /// Returns a piece's digest from the piece list, or nil if it is not known yet.
    package func digest(of piece: Int) -> [UInt8]? { judge.digest(of: piece) }
    /// The peer that supplies the piece list, and the number of digests received from it.
    package var list: (supplier: NodeID?, known: Int) { (judge.supplier, judge.readCount) }
    var acceptsStates: Bool { judge.acceptsStates }

    /// Returns the effects produced since the last call.
    package mutating func drainEffects() -> [Effect] {
        if let node = plan.takeLinkFiller() { effects.append(.fillsLink(node)) }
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
                if judge.isListChecked { effects.append(.share(part)) }
                // A new supplier may be slow to get to the digests that are missing.
                if isNews || present == nil && !part.digests.isEmpty { progress = now }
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
        endHashing(at: node)
        if present == nil { complete.insert(node) }
        if plan.note(present, at: node) { progress = now }
        fed.removeAll { $0 == node }
        if isFed, plan.nodes.contains(node) { fed.append(node) }
    }

    /// Records that a peer is too busy to report its ranges.
    package mutating func noteBusy(_ node: NodeID) {
        awaitsRanges = true
        endHashing(at: node)
    }

    /// Records that a peer with the whole body has been asked for more of the piece list. The transfer waits for
    /// that request, which has its own timeout.
    package mutating func noteHashing(_ node: NodeID) { if node == judge.supplier { hashing = node } }

    /// Records that a request for a peer's ranges or list has failed.
    package mutating func noteUnanswered(_ node: NodeID) { endHashing(at: node) }

    private mutating func endHashing(at node: NodeID) { if hashing == node { hashing = nil } }

    /// Drops a peer that does not have the body or is unreachable.
    package mutating func lose(_ node: NodeID, _ reason: String) {
        lastReason = "\(node): \(reason)"
        plan.drop(node)
        fed.removeAll { $0 == node }
        if node == judge.supplier { changeSupplier() }
    }

    /// Handles the result of a request.
    @discardableResult
    package mutating func end(_ query: Query, _ outcome: PeerTransfer.Outcome, now: GossipTime)
        -> FetchPlan.Arrival
    {
        let request = query.request
        progress = now
        switch outcome {
        case .bytes:
            busySince = nil
            failing.remove(request.node)
            return plan.arrived(request, now: now)
        case .differs(let actual):
            plan.failed(request, now: now)
            accuse(request.node, of: request.piece, by: query.digest, actual: actual)
        case .busy(let pause):
            busySince = busySince ?? now
            plan.failed(request, pause: pause, now: now)
        case .failed(let reason):
            lastReason = "\(request.node): \(reason)"
            failing.insert(request.node)
            plan.failed(request, now: now)
        }
        return .redundant
    }

    /// Handles the verification of a piece against `digest`.
    package mutating func settle(_ piece: Int, by digest: [UInt8], _ verdict: Verdict, now: GossipTime) {
        progress = now
        switch verdict {
        case .written(let wrongSenders):
            plan.have(piece)
            // The list was right about this piece, so any peer that sent different bytes is at fault.
            let convicted = judge.wrote(piece, by: digest, wrongSenders: wrongSenders)
            convict(convicted, of: piece)
            for liar in convicted { plan.drop(liar) }
            if let supplier = judge.supplier, convicted.contains(supplier) { changeSupplier() }
        case .differs(let actual, let sender):
            plan.reject(piece)
            if let sender { accuse(sender, of: piece, by: digest, actual: actual) }
        }
    }

    private mutating func accuse(_ node: NodeID, of piece: Int, by digest: [UInt8], actual: [UInt8]) {
        switch judge.differs(piece, from: node, by: digest, actual: actual) {
        case .moot: break
        case .accused: plan.drop(node)
        case .withdrawn(let withdrawal):
            convict(withdrawal.convicted, of: piece)
            for liar in withdrawal.badPeers { plan.drop(liar) }
            for innocent in withdrawal.cleared { plan.forgive(innocent) }
            plan.forgetList()
            changeSupplier()
        }
    }

    private mutating func convict(_ nodes: [NodeID], of piece: Int) {
        effects += nodes.map { .wrongPiece($0, piece) }
    }

    private mutating func changeSupplier() {
        hashing = nil
        judge.switchSupplier(to: plan.nodes.first)
        effects.append(.forgetList)
    }

    /// Returns the requests to send now.
    /// - Parameters:
    ///   - reader: the lowest offset at which a reader is waiting.
    ///   - remotePart: the maximum size of a request to another zone.
    package mutating func queries(
        reader: Int64, remotePart: Int64 = .max, now: GossipTime, rng: inout GossipRandom
    )
        -> [Query]
    {
        plan.limits.remotePart = remotePart
        return plan.requests(reader: reader, now: now, rng: &rng).compactMap { request in
            let waits =
                complete.contains(request.node) && !failing.contains(request.node)
                && plan.mayWait(for: request.node)
            return judge.digest(of: request.piece).map {
                Query(request: request, digest: $0, allowsWork: waits)
            }
        }
    }

    /// Returns the reason to give up, or nil if the transfer should continue.
    package mutating func failure(now: GossipTime) -> PeerTransferFailure? {
        if let busySince, now - busySince > timeout.growth { return .busy }
        if plan.nodes.isEmpty { return .nobodyLeft(lastReason) }
        // Requests in flight have their own timeout, because a piece may take long on a slow link.
        if plan.isWaiting { progress = now }
        guard hashing == nil, now - progress > idleLimit else { return nil }
        return isOrphan ? .orphaned : awaitsRanges ? .busy : .stalled
    }

    /// Returns when `queries` or `failure` may have news although no event has occurred.
    package func nextWake(after now: GossipTime) -> GossipTime {
        // A limit ends the transfer only once it is exceeded.
        let margin = Duration.milliseconds(1)
        var wake = plan.nextWake(after: now)
        if let busySince { wake = min(wake, busySince + timeout.growth + margin) }
        if !plan.isWaiting, hashing == nil { wake = min(wake, progress + idleLimit + margin) }
        return wake
    }

    private var isOrphan: Bool { !awaitsRanges && !isSupplied }

    /// How long the transfer continues without progress.
    private var idleLimit: Duration {
        isOrphan ? timeout.orphaned : fed.isEmpty ? timeout.growth : timeout.feeding
    }
}
