import FetchPlanning
import Gossip
import PeerExchange

/// Drives a `FetchPlan` as `PeerTransfer` does. `PeerTransferState` itself would verify a million signatures.
final class SwarmTransfer {
    private let node: SwarmNode
    private let timeout = PeerTransfer.Timeouts()
    private let before: Int64
    private var plan: FetchPlan
    private var peers: [SwarmNode]
    private var supplier: SwarmNode?
    /// The part of the supplier's list that has been read.
    private var list: SwarmNode.List?
    private var listed = 0
    private var listMayContinue = true
    private var reserves: [Int: ReserveSource] = [:]
    private var fed: Set<Int> = []
    private var progress: GossipTime
    private var isRunning = true
    /// Whether the transfer has a peer that has more of the layer or is receiving it.
    private(set) var isSupplied = true

    init(to node: SwarmNode, from peers: [SwarmNode]) {
        (self.node, self.peers, supplier) = (node, Array(peers.prefix(10)), peers.first)
        (before, progress) = (node.present.count, node.swarm.network.now)
        plan = FetchPlan(size: node.swarm.settings.size)
        for piece in 0..<plan.pieceCount
        where node.present.contains(PieceList.range(of: piece, size: plan.size)) {
            plan.have(piece)
        }
    }

    private var network: SwitchedNetwork { node.swarm.network }

    func run(first report: SwarmNode.Report) {
        for peer in peers { plan.add(peer.estimate) }
        for peer in peers.dropFirst(ReserveSource.regularCount) { reserves[peer.number] = ReserveSource() }
        note(report, of: peers[0])
        for peer in peers { follow(peer, knownBytes: peer === peers[0] ? report.count : 0) }
        tick()
    }

    private func tick() {
        advance()
        if isRunning { network.after(.milliseconds(peers.count > 1 ? 20 : 50)) { self.tick() } }
    }

    private func follow(_ peer: SwarmNode, knownBytes: Int64, failures: Int = 0) {
        guard isRunning else { return }
        let (read, began) = (list?.count ?? 0, network.now)
        let wantsList = peer === supplier && read < plan.pieceCount
        guard wantsList || knownBytes < plan.size else {
            return network.after(.milliseconds(50)) { self.follow(peer, knownBytes: knownBytes) }
        }
        node.poll(
            peer, knownBytes: wantsList && listMayContinue ? nil : knownBytes,
            knownPieces: wantsList ? read : plan.pieceCount,
            timeout: timeout.answer + timeout.poll
        ) { [self] result in
            guard isRunning else { return }
            switch result {
            case .success(let report?):
                let before = progress
                note(report, of: peer)
                // Otherwise the next tick is soon enough.
                if progress > before { advance() }
                var pause: Duration = network.now - began < .milliseconds(2) ? .milliseconds(5) : .zero
                if wantsList {
                    listMayContinue = (report.list?.count ?? 0) - read >= PieceList.partLimit / 2
                } else if reserves[peer.number] != nil, report.present != nil {
                    pause = ReserveSource.delay
                }
                network.after(pause) { self.follow(peer, knownBytes: report.count) }
            case .failure where failures == 0: follow(peer, knownBytes: knownBytes, failures: 1)
            case .success(nil), .failure: lose(peer)
            }
        }
    }

    private func note(_ report: SwarmNode.Report, of peer: SwarmNode) {
        if let part = report.list, peer === supplier {
            list = part.signer == list?.signer ?? part.signer ? part : nil
            node.forwarded = list ?? SwarmNode.List(signer: part.signer, count: 0)
            if let list, list.count > listed { (listed, progress) = (list.count, network.now) }
            plan.list(listed)
        }
        let present = report.present.map { reserves[peer.number]?.delayed($0, now: network.now) ?? $0 }
        if plan.note(present, at: peer.id) { progress = network.now }
        if report.isFed || report.isFollowing { fed.insert(peer.number) } else { fed.remove(peer.number) }
    }

    private func lose(_ peer: SwarmNode) {
        plan.drop(peer.id)
        fed.remove(peer.number)
        guard peer === supplier else { return }
        (supplier, list) = (plan.nodes.first.flatMap { node.swarm.byID[$0] }, nil)
        listMayContinue = true
        node.forwarded?.count = 0
    }

    private func advance() {
        guard isRunning else { return }
        let now = network.now
        if plan.isWaiting { progress = now }
        let hasWork = plan.isWaiting || plan.hasOpen
        isSupplied = !fed.isEmpty || hasWork
        let limit = !isSupplied ? timeout.orphaned : fed.isEmpty ? timeout.growth : timeout.feeding
        isRunning = node.isOn && !plan.isDone && now - progress <= limit
        guard isRunning else {
            if node.isOn, !plan.isDone { node.transferEnded(gained: node.present.count > before) }
            return
        }
        guard hasWork else { return }
        for request in plan.requests(reader: node.present.end(from: 0), now: now, rng: &node.swarm.random) {
            fetch(request)
        }
    }

    private func fetch(_ request: FetchPlan.Request) {
        guard let peer = peers.first(where: { $0.id == request.node }) else { return }
        let answer = { (reply: (Int64, Void) -> Void) in reply(Int64(request.range.count), ()) }
        node.call(peer, timeout: timeout.piece, answer: answer) { [self] result in
            guard isRunning, node.isOn else { return }
            if case .failure = result {
                plan.failed(request, now: network.now)
            } else if plan.arrived(request, now: network.now) == .piece {
                plan.have(request.piece)
                progress = network.now
                node.write(PieceList.range(of: request.piece, size: plan.size))
            }
            advance()
        }
    }
}
