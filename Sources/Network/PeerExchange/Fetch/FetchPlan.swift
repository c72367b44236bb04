package import Gossip

/// A pure scheduler that decides which piece to request from which peer: events and the time go in, requests
/// come out (Sources/Node/cluster.md).
///
/// The window ahead of the lowest reader is fetched first, in order. Then the rarest piece is chosen
/// (BitTorrent's rule: Cohen 2003), with ties broken at random, so that nodes that start together have
/// different pieces to exchange. A piece that takes much longer than most is hedged with a request to a
/// second peer.
package struct FetchPlan: Sendable {
    package struct Limits: Sendable {
        /// The number of bytes ahead of the lowest reader that are fetched first.
        package var window: Int64 = 8 << 20
        /// The maximum number of outstanding pieces per peer. A slow peer is limited to the number that it
        /// sends in a second.
        package var perPeer = 8
        /// The maximum number of pieces in flight, which is also their memory limit in MiB.
        package var atOnce = 32
        /// The fraction of the body that may be requested twice.
        package var hedge = 0.05
        /// A peer is dropped after this many consecutive failures.
        package var failures = 3

        package init() {}
    }

    private struct Asked: Sendable {
        let peer: Int
        let since: GossipTime
    }

    private enum Piece: Sendable {
        case missing
        case asked([Asked])
        case done
    }

    package let size: Int64
    private let limits: Limits
    private var pieces: [Piece]
    private var peers: [FetchPeer] = []
    private var holders: [Int]
    private var missing: Int
    private var listed = 0
    private var underWay = 0
    private var hedged = 0
    private var times: [Duration] = []
    /// All pieces before this index are done or requested.
    private var firstOpen = 0

    package init(size: Int64, limits: Limits = Limits()) {
        self.size = size
        self.limits = limits
        let count = PieceList.pieceCount(of: size)
        pieces = [Piece](repeating: .missing, count: count)
        holders = [Int](repeating: 0, count: count)
        missing = count
    }

    package var isDone: Bool { missing == 0 }
    package var pieceCount: Int { pieces.count }
    /// The peers that have not been dropped.
    package var nodes: [NodeID] { peers.filter { !$0.isDropped }.map(\.node) }
    package var isWaiting: Bool { underWay > 0 }
    /// Whether a peer has a missing piece, even if its digest is not known yet.
    package var hasOpen: Bool {
        pieces.indices.contains { piece in
            if case .missing = pieces[piece] { holders[piece] > 0 } else { false }
        }
    }

    package mutating func add(_ node: NodeID) {
        guard !peers.contains(where: { $0.node == node }) else { return }
        peers.append(FetchPeer(node: node, pieceCount: pieces.count))
    }

    /// Sets the number of pieces whose digests are known. Only those can be verified, so only those are
    /// requested.
    package mutating func list(_ count: Int) { listed = max(listed, min(count, pieces.count)) }

    /// Discards the piece list. Nothing is requested until there is a new one.
    package mutating func forgetList() { listed = 0 }

    /// Reinstates a dropped peer after another peer turned out to be at fault.
    package mutating func forgive(_ node: NodeID) {
        guard let peer = peers.firstIndex(where: { $0.node == node }), peers[peer].isDropped else { return }
        peers[peer].isDropped = false
        for piece in pieces.indices where peers[peer].has[piece] { holders[piece] += 1 }
    }

    /// The number of new bytes that count as a peer's progress before it completes a piece.
    private static let growth: Int64 = 16 << 10

    /// Records the ranges that a peer has; nil means the whole body.
    /// - Returns: whether the peer has gained data that this node lacks.
    @discardableResult
    package mutating func note(_ present: [Range<Int64>]?, at node: NodeID) -> Bool {
        guard let peer = peers.firstIndex(where: { $0.node == node }), !peers[peer].isWhole else {
            return false
        }
        let runs = present ?? [0..<size]
        peers[peer].isWhole = present == nil
        var grew = false
        for run in runs {
            var piece = Int((run.lowerBound + PeerExchange.pieceLength - 1) / PeerExchange.pieceLength)
            while piece < pieces.count, PieceList.range(of: piece, size: size).upperBound <= run.upperBound {
                if !peers[peer].has[piece] {
                    peers[peer].has[piece] = true
                    holders[piece] += peers[peer].isDropped ? 0 : 1
                    grew = grew || isMissing(piece)
                }
                piece += 1
            }
        }
        // On a slow link a piece takes long to complete, so partial growth also counts as progress.
        if missingBytes(in: runs) >= missingBytes(in: peers[peer].counted) + Self.growth {
            peers[peer].counted = runs
            grew = true
        }
        return grew && !peers[peer].isDropped
    }

    private func isMissing(_ piece: Int) -> Bool {
        if case .done = pieces[piece] { false } else { true }
    }

    /// Returns the number of bytes in `runs` that this node lacks.
    private func missingBytes(in runs: [Range<Int64>]) -> Int64 {
        var bytes: Int64 = 0
        for run in runs {
            let first = Int(run.lowerBound / PeerExchange.pieceLength)
            for piece in first..<max(first, min(pieces.count, PieceList.pieceCount(of: run.upperBound)))
            where isMissing(piece) {
                bytes += Int64(PieceList.range(of: piece, size: size).clamped(to: run).count)
            }
        }
        return bytes
    }

    /// Marks a piece as present, regardless of its source.
    package mutating func have(_ piece: Int) {
        if case .done = pieces[piece] { return }
        pieces[piece] = .done
        missing -= 1
    }

    package mutating func arrived(_ piece: Int, from node: NodeID, now: GossipTime) {
        let since = removeRequest(piece, node)
        if let since {
            if times.count >= 64 { times.removeFirst() }
            times.append(now - since)
        }
        if let peer = peers.firstIndex(where: { $0.node == node }) {
            peers[peer].sent(since: since, limit: limits.perPeer, now: now)
        }
        have(piece)
    }

    /// Records a failed piece request.
    /// - Parameter pause: the backoff that the peer requested.
    package mutating func failed(_ piece: Int, from node: NodeID, pause: Duration? = nil, now: GossipTime) {
        _ = removeRequest(piece, node)
        guard let peer = peers.firstIndex(where: { $0.node == node }) else { return }
        peers[peer].failed(pause: pause, now: now)
        if peers[peer].failures >= limits.failures { drop(node) }
    }

    /// Stops using a peer that sent bad data or is unreachable.
    package mutating func drop(_ node: NodeID) {
        guard let peer = peers.firstIndex(where: { $0.node == node }), !peers[peer].isDropped else { return }
        peers[peer].isDropped = true
        for piece in pieces.indices where peers[peer].has[piece] { holders[piece] -= 1 }
    }

    /// Removes an outstanding request.
    /// - Returns: when the request was sent.
    private mutating func removeRequest(_ piece: Int, _ node: NodeID) -> GossipTime? {
        guard let peer = peers.firstIndex(where: { $0.node == node }) else { return nil }
        peers[peer].outstanding = max(0, peers[peer].outstanding - 1)
        underWay = max(0, underWay - 1)
        guard case .asked(var asked) = pieces[piece] else { return nil }
        let since = asked.first { $0.peer == peer }?.since
        asked.removeAll { $0.peer == peer }
        pieces[piece] = asked.isEmpty ? .missing : .asked(asked)
        firstOpen = min(firstOpen, piece)
        return since
    }

    /// Returns the next request, or nil if there is none at present.
    /// - Parameter reader: the lowest offset at which a reader is waiting.
    package mutating func next(
        reader: Int64, now: GossipTime, rng: inout GossipRandom
    ) -> (piece: Int, node: NodeID)? {
        guard underWay < limits.atOnce else { return nil }
        let free = peers.indices.filter { peers[$0].isFree(limit: limits.perPeer, now: now) }
        guard !free.isEmpty else { return nil }
        let piece = inWindow(reader, free) ?? rarest(free, rng: &rng) ?? slow(free, now: now)
        guard let piece, let peer = bestPeer(for: piece, free) else { return nil }
        if case .asked(let asked) = pieces[piece] {
            hedged += 1
            pieces[piece] = .asked(asked + [Asked(peer: peer, since: now)])
        } else {
            pieces[piece] = .asked([Asked(peer: peer, since: now)])
        }
        peers[peer].outstanding += 1
        underWay += 1
        return (piece, peers[peer].node)
    }

    /// Returns whether a piece has not been requested and a free peer has it.
    private func isOpen(_ piece: Int, _ free: [Int]) -> Bool {
        guard case .missing = pieces[piece], holders[piece] > 0 else { return false }
        return free.contains { peers[$0].has[piece] }
    }

    private func inWindow(_ reader: Int64, _ free: [Int]) -> Int? {
        let first = Int(min(reader, max(0, size - 1)) / PeerExchange.pieceLength)
        let last = min(listed, Int((reader + limits.window) / PeerExchange.pieceLength) + 1)
        guard first < last else { return nil }
        return (first..<last).first { isOpen($0, free) }
    }

    private mutating func rarest(_ free: [Int], rng: inout GossipRandom) -> Int? {
        while firstOpen < listed, case .done = pieces[firstOpen] { firstOpen += 1 }
        var rarest: [Int] = []
        var fewest = Int.max
        for piece in firstOpen..<max(firstOpen, listed) where holders[piece] <= fewest && isOpen(piece, free)
        {
            if holders[piece] < fewest { rarest.removeAll(keepingCapacity: true) }
            fewest = holders[piece]
            rarest.append(piece)
        }
        // Break ties uniformly at random.
        return rarest.randomElement(using: &rng)
    }

    /// Returns a piece to hedge: one that is taking longer than nearly all others did and that another peer
    /// has.
    private func slow(_ free: [Int], now: GossipTime) -> Int? {
        guard times.count >= 8, Double(hedged) < Double(pieces.count) * limits.hedge else { return nil }
        let usual = times.sorted()[times.count * 95 / 100]
        let bound = max(usual * 2, .milliseconds(100))
        for piece in firstOpen..<max(firstOpen, listed) {
            guard case .asked(let asked) = pieces[piece], asked.count == 1, now - asked[0].since > bound,
                bestPeer(for: piece, free) != nil
            else { continue }
            return piece
        }
        return nil
    }

    /// Returns the free peer with the fewest outstanding requests. Ties go to the first, which is the
    /// nearest.
    private func bestPeer(for piece: Int, _ free: [Int]) -> Int? {
        var asked: [Asked] = []
        if case .asked(let known) = pieces[piece] { asked = known }
        var best: Int?
        for peer in free where peers[peer].has[piece] && !asked.contains(where: { $0.peer == peer }) {
            if let best, peers[best].outstanding <= peers[peer].outstanding { continue }
            best = peer
        }
        return best
    }
}
