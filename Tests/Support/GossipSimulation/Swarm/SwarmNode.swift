import ChunkStore
import FetchPlanning
import Gossip
import PeerExchange

/// One node of a `Swarm`: its download, its search for a source, and its replies to peers.
final class SwarmNode {
    /// The fields of a `FindResponse` that a transfer uses.
    struct Report {
        /// Nil for the whole layer.
        let present: [Range<Int64>]?
        let count: Int64
        let isFed: Bool
        let isFollowing: Bool
        let list: List?
    }

    /// The beginning of a piece list.
    struct List {
        let signer: Int
        var count: Int
    }

    /// The bytes per second that a node hashes for a piece list of its own.
    private static let hashRate = 1e9
    private static let messageSize: Int64 = 300
    /// The attempts on peers that deliver nothing, as in `PullPlan`.
    private static let tries = 4
    private static let epoch = ContinuousClock.now

    let number: Int
    let id: NodeID
    unowned let swarm: Swarm
    private(set) var present = PresenceMap()
    /// The list that another node has signed, while this one forwards it.
    var forwarded: List?
    private var transfer: SwarmTransfer?
    private var (isStarted, hasBegun, isFed, hasLease) = (false, false, false, false)
    private var triesLeft = SwarmNode.tries
    private var hashed: (count: Int, until: GossipTime) = (0, GossipTime())
    /// The replies that wait for the download to begin, or for its prefix to grow.
    private var waiting: [() -> Void] = []
    private var connected: Set<Int> = []

    init(_ number: Int, _ id: NodeID, in swarm: Swarm) {
        (self.number, self.id, self.swarm) = (number, id, swarm)
    }

    private var network: SwitchedNetwork { swarm.network }
    var tag: NodeTag { NodeTag(rawValue: UInt64(number)) }
    var isOn: Bool { !network.isOff(number) }
    var isComplete: Bool { present.count == swarm.settings.size }
    var estimate: SourceEstimate {
        SourceEstimate(.member(id), .neighbor, roundTrip: SwitchedNetwork.latency * 2)
    }

    // MARK: the download

    func start() {
        isStarted = true
        search()
    }

    func begin() {
        hasBegun = true
        wake()
    }

    func write(_ range: Range<Int64>) {
        let front = present.end(from: 0)
        present.insert(range)
        if isComplete {
            transfer = nil
            releaseLease()
            swarm.finished(self)
        }
        if present.end(from: 0) > front { wake() }
    }

    private func wake() {
        let woken = waiting
        waiting = []
        for reply in woken { reply() }
    }

    func transferEnded(gained: Bool) {
        transfer = nil
        swarm.restarts += 1
        triesLeft = gained ? Self.tries : triesLeft - 1
        if triesLeft > 0 { search() } else { useUpstream() }
    }

    private func useUpstream() {
        isFed = true
        swarm.download(by: self)
    }

    private func renewLease() {
        network.after(.milliseconds(1500)) { [self] in
            if hasLease { swarm.askOwner(by: self) { _, _, _ in self.renewLease() } }
        }
    }

    private func releaseLease() {
        if hasLease { swarm.release(by: self) }
        hasLease = false
    }

    // MARK: the search

    private func search() {
        let holders = swarm.holders.shuffled(using: &swarm.random).map(\.estimate)
        let selection = SourceSelection(
            ranked: SourceRanking().rank(holders, for: swarm.settings.size - present.count), zone: swarm.zone,
            skipsLocalZone: triesLeft <= Self.tries / 2, isRelayed: true)
        follow(selection, after: .start)
    }

    /// Performs the steps as `PeerNetwork.seek` does.
    private func follow(_ selection: SourceSelection, after event: SourceSelection.Event) {
        guard isOn else { return }
        var selection = selection
        switch selection.next(event, now: Self.epoch + (network.now - GossipTime())) {
        case .find(let ids):
            find(at: ids.compactMap { swarm.byID[$0] }, from: 0, silent: []) { [self] in
                follow(selection, after: .notFound(silent: $0))
            }
        case .askOwners(let suspected):
            swarm.askOwner(by: self, suspecting: suspected) { [self] lease, fetchers, holders in
                if case .granted = lease {
                    hasLease = true
                    renewLease()
                }
                follow(selection, after: .owners(lease, others: fetchers + holders))
            }
        case .wait(let pause): network.after(pause) { [self] in follow(selection, after: .done) }
        default: useUpstream()
        }
    }

    private func find(
        at peers: [SwarmNode], from position: Int, silent: [NodeID], else fail: @escaping ([NodeID]) -> Void
    ) {
        guard position < min(peers.count, SourceSelection.askedLimit) else { return fail(silent) }
        let peer = peers[position]
        poll(peer, knownBytes: nil, knownPieces: 0, timeout: .seconds(2)) { [self] result in
            guard case .success(let report?) = result, accepts(report) else {
                let isSilent = if case .failure = result { true } else { false }
                return find(
                    at: peers, from: position + 1, silent: silent + (isSilent ? [peer.id] : []), else: fail)
            }
            releaseLease()
            let transfer = SwarmTransfer(to: self, from: Array(peers[position...]))
            self.transfer = transfer
            begin()
            transfer.run(first: report)
        }
    }

    private func accepts(_ report: Report) -> Bool {
        report.isFed || report.isFollowing && !hasLease
            || report.present?.contains { !present.contains($0) } ?? true
    }

    // MARK: calls

    struct Timeout: Error {}

    /// - Parameter answer: runs on the peer, and passes on the size and the value of the reply.
    func call<Reply>(
        _ peer: SwarmNode, timeout: Duration, answer: @escaping (@escaping (Int64, Reply) -> Void) -> Void,
        then use: @escaping (Result<Reply, Timeout>) -> Void
    ) {
        // A new connection needs a round trip for TCP and two for the handshake.
        let trips = connected.insert(peer.number).inserted ? 7 : 1
        let lost = { [self] in network.after(timeout) { use(.failure(Timeout())) } }
        network.after(SwitchedNetwork.latency * trips) { [self] in
            guard peer.isOn else { return lost() }
            answer { [self] count, reply in
                network.send(Self.messageSize + count, from: peer.number, to: number, lost: lost) {
                    use(.success(reply))
                }
            }
        }
    }

    /// Sends a `find` request. The report is nil if the peer has nothing to offer.
    /// - Parameter knownBytes: the peer waits until it has more than this. With nil, it responds at once.
    func poll(
        _ peer: SwarmNode, knownBytes: Int64?, knownPieces: Int, timeout: Duration,
        then use: @escaping (Result<Report?, Timeout>) -> Void
    ) {
        call(
            peer, timeout: timeout,
            answer: { reply in peer.answer(knownBytes: knownBytes, knownPieces: knownPieces, reply) },
            then: use)
    }

    /// Answers as `ContentServer.find` does.
    private func answer(knownBytes: Int64?, knownPieces: Int, _ reply: @escaping (Int64, Report?) -> Void) {
        guard isStarted else { return reply(0, nil) }
        var isAnswered = false
        let answer = { [self] in
            guard !isAnswered else { return }
            isAnswered = true
            guard hasBegun else { return reply(0, nil) }
            let list = list(after: knownPieces)
            let report = Report(
                present: isComplete ? nil : Array(present.ranges.prefix(FindResponse.rangeLimit)),
                count: present.count, isFed: isFed && !isComplete, isFollowing: transfer?.isSupplied ?? false,
                list: list)
            let size = Int64(16 * present.ranges.count + 32 * ((list?.count ?? knownPieces) - knownPieces))
            guard list?.signer == number, hashed.until > network.now else { return reply(size, report) }
            network.after(hashed.until - network.now) { reply(size, report) }
        }
        guard !hasBegun || !isComplete && present.count <= knownBytes ?? -1 else {
            return answer()
        }
        waiting.append(answer)
        network.after(hasBegun ? PeerTransfer.Timeouts().poll : .seconds(1), answer)
    }

    /// Returns the list up to the end of the next part, as `PieceListStore` does.
    private func list(after known: Int) -> List? {
        guard known < swarm.pieceCount else { return nil }
        let front = isComplete ? swarm.pieceCount : Int(present.end(from: 0) / FetchPlan.pieceLength)
        var list = List(signer: number, count: front)
        if let forwarded, transfer != nil || !isFed && forwarded.count >= front { list = forwarded }
        list.count = min(list.count, known + PieceList.partLimit)
        if list.signer == number, list.count > hashed.count {
            let bytes = Double(list.count - hashed.count) * Double(FetchPlan.pieceLength)
            hashed = (list.count, max(hashed.until, network.now) + .seconds(bytes / Self.hashRate))
        }
        return list.count > known ? list : nil
    }
}
