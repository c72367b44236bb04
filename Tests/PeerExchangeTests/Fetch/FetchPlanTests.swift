import FetchPlanning
import Gossip
import Testing

/// Which piece is asked of whom, without peers.
@Suite("Piece request planning") struct FetchPlanTests {
    private static let piece = FetchPlan.pieceLength
    private let nodes: [NodeID]

    init() throws {
        nodes = try (0..<10).map { number in
            try #require(NodeID(bytes: [UInt8](repeating: UInt8(number), count: 32)))
        }
    }

    /// A plan of so many pieces whose digests are all known, and peers that have nothing yet.
    private func plan(_ pieces: Int, peers: Int = 3, limits: FetchPlan.Limits = .init()) -> FetchPlan {
        var plan = FetchPlan(size: Int64(pieces) * Self.piece, limits: limits)
        for node in nodes.prefix(peers) { plan.add(fast(node)) }
        plan.list(pieces)
        return plan
    }

    /// A neighbor that is asked for whole pieces.
    private func fast(_ node: NodeID) -> SourceEstimate {
        SourceEstimate(.member(node), .neighbor, rate: 3e7)
    }

    private func bytes(_ range: Range<Int>) -> Range<Int64> {
        Int64(range.lowerBound) * Self.piece..<Int64(range.upperBound) * Self.piece
    }

    private func rng(_ seed: Int) -> GossipRandom {
        GossipRandom(seed: [UInt8](repeating: UInt8(truncatingIfNeeded: seed), count: 32))
    }

    private func at(_ milliseconds: Int) -> GossipTime { GossipTime() + .milliseconds(milliseconds) }

    /// Every question that can be put now.
    private func questions(
        _ plan: inout FetchPlan, reader: Int64 = 0, at time: Int = 0, _ rng: inout GossipRandom
    ) -> [FetchPlan.Request] {
        plan.requests(reader: reader, now: at(time), rng: &rng)
    }

    // MARK: what counts as growth

    @Test func peerProgressCountsOnlyForMissingPieces() {
        var plan = plan(8)
        for piece in 0..<4 { plan.have(piece) }
        #expect(plan.note([bytes(0..<4)], at: nodes[0]) == false)
        #expect(plan.note([bytes(0..<5)], at: nodes[0]) == true)
        #expect(plan.note([bytes(0..<5)], at: nodes[0]) == false)
        plan.have(5)
        #expect(plan.note([bytes(0..<6)], at: nodes[0]) == false)
        #expect(plan.note(nil, at: nodes[0]) == true)
        #expect(plan.note(nil, at: nodes[0]) == false)
        for piece in 0..<8 { plan.have(piece) }
        #expect(plan.note(nil, at: nodes[1]) == false)
    }

    @Test func partialMissingPieceCountsAsProgressFrom16KiB() {
        var plan = plan(4)
        let growth: Int64 = 16 << 10
        func first(_ bytes: Int64) -> [Range<Int64>] { [0..<bytes] }
        #expect(plan.note(first(growth - 1), at: nodes[0]) == false)
        #expect(plan.note(first(growth), at: nodes[0]) == true)
        #expect(plan.note(first(2 * growth - 1), at: nodes[0]) == false)
        #expect(plan.note(first(2 * growth), at: nodes[0]) == true)
        plan.have(0)
        #expect(plan.note(first(10 * growth), at: nodes[0]) == false)
        // What it got of a piece that came since does not hide what it gets now.
        #expect(plan.note(first(Self.piece + growth - 1), at: nodes[0]) == false)
        #expect(plan.note(first(Self.piece + growth), at: nodes[0]) == true)
        // Bytes behind the body's end are none.
        let end = 4 * Self.piece
        #expect(plan.note([end..<end + 64 * growth], at: nodes[1]) == false)
    }

    @Test func ignoresSuspendedPeerUntilCleared() {
        var (plan, rng) = (plan(4, peers: 2), rng(1))
        plan.drop(nodes[0])
        #expect(plan.note([bytes(0..<2)], at: nodes[0]) == false)
        #expect(!plan.hasOpen)
        #expect(questions(&plan, &rng).isEmpty)
        plan.forgive(nodes[0])
        #expect(plan.hasOpen)
        #expect(questions(&plan, &rng).map(\.piece) == [0, 1])
    }

    @Test func unknownPeerIsNotHolder() {
        var (plan, rng) = (plan(4, peers: 1), rng(1))
        #expect(plan.note(nil, at: nodes[5]) == false)
        #expect(questions(&plan, &rng).isEmpty)
    }

    // MARK: what is asked

    @Test func requestsAwaitedPiecesFirstFromLeastLoadedPeers() {
        var (plan, rng) = (plan(64, peers: 3), rng(1))
        for node in nodes.prefix(3) { plan.note(nil, at: node) }
        let asked = questions(&plan, reader: 20 * Self.piece, &rng)
        #expect(asked.map(\.piece) == Array(20..<26))
        #expect(asked.map(\.node) == [0, 1, 2, 0, 1, 2].map { nodes[$0] })
    }

    @Test func requestsRarestPieceBeyondReadWindow() {
        var limits = FetchPlan.Limits()
        limits.window = 0
        var seen: [Int] = []
        for seed in 0..<64 {
            var (plan, rng) = (plan(8, limits: limits), rng(seed))
            plan.have(0)
            plan.have(1)
            plan.note(nil, at: nodes[0])
            plan.note([bytes(0..<4)], at: nodes[1])
            let first = questions(&plan, &rng).first
            #expect(first?.node == nodes[0], "seed \(seed)")
            if let first { seen.append(first.piece) }
        }
        // The rarest of a random sample is chosen.
        #expect(Set(seen).isSuperset(of: 4..<8) && seen.count { $0 < 4 } <= 2, "\(seen)")
    }

    @Test func requestsOnlyPiecesWithKnownDigests() {
        var plan = FetchPlan(size: 6 * Self.piece)
        var rng = rng(1)
        for node in nodes { plan.add(fast(node)) }
        for node in nodes { plan.note(nil, at: node) }
        #expect(questions(&plan, &rng).isEmpty)
        plan.list(2)
        let asked = questions(&plan, &rng)
        #expect(asked.map(\.piece) == [0, 1])
        plan.forgetList()
        for request in asked { plan.failed(request, now: at(0)) }
        #expect(questions(&plan, at: 1000, &rng).isEmpty)
        plan.list(1)
        #expect(questions(&plan, at: 1000, &rng).map(\.piece) == [0])
    }

    @Test func pausesBusyPeerAndDropsPeerAfterThreeFailures() throws {
        var (plan, rng) = (plan(1, peers: 1), rng(1))
        plan.note(nil, at: nodes[0])
        let first = questions(&plan, &rng)
        plan.failed(try #require(first.first), pause: .milliseconds(500), now: at(0))
        #expect(questions(&plan, at: 499, &rng).isEmpty)
        for round in 1...3 {
            let asked = questions(&plan, at: 500 * round, &rng)
            #expect(asked.count == 1)
            for request in asked { plan.failed(request, now: at(500 * round)) }
            #expect(plan.nodes.isEmpty == (round == 3))
        }
        #expect(questions(&plan, at: 1_000_000, &rng).isEmpty)
    }

    @Test func triesUnmeasuredPeerWithSmallPartsThatReaderDoesNotAwait() {
        var (plan, rng) = (plan(64, peers: 1), rng(1))
        plan.add(SourceEstimate(.member(nodes[1]), .neighbor))
        for node in nodes.prefix(2) { plan.note(nil, at: node) }
        let trial = questions(&plan, &rng).filter { $0.node == nodes[1] }
        #expect(trial.map(\.range.count) == [16 << 10, 16 << 10] && !trial.contains { $0.piece == 0 })
    }

    @Test func repeatsOverduePieceAtOneMorePeer() throws {
        var (plan, rng) = (plan(100, peers: 3), rng(1))
        plan.note(nil, at: nodes[0])
        let slow = questions(&plan, &rng)
        for node in nodes[1...2] { plan.note([bytes(0..<1)], at: node) }
        #expect(questions(&plan, at: 50, &rng).isEmpty)
        let again = questions(&plan, at: 300, &rng)
        #expect(again.map(\.range) == [bytes(0..<1)] && again.map(\.node) == [nodes[1]])
        let repeated = plan.arrived(try #require(again.first), now: at(310))
        let original = plan.arrived(try #require(slow.first), now: at(320))
        #expect(repeated == .piece && original == .redundant)
    }

    @Test func requestsOnlyGapsOfResumedPiece() {
        var (plan, rng) = (plan(1, peers: 1), rng(1))
        plan.note(nil, at: nodes[0])
        plan.resume(0, gaps: [10..<20, 1000..<Self.piece])
        let asked = questions(&plan, &rng)
        #expect(asked.map(\.range) == [10..<20, 1000..<Self.piece])
        let arrivals = asked.map { plan.arrived($0, now: at(1)) }
        #expect(arrivals == [.part, .piece])
    }

    @Test func fetchesRejectedPieceFromOnePeer() {
        var (plan, rng) = (plan(1, peers: 0), rng(1))
        for node in nodes.prefix(3) {
            plan.add(SourceEstimate(.member(node), .neighbor))
            plan.note(nil, at: node)
        }
        var senders: [Set<NodeID>] = [[], []]
        for time in 0..<100 where !plan.isDone {
            for request in questions(&plan, at: time * 10, &rng) {
                senders[request.attempt].insert(request.node)
                guard plan.arrived(request, now: at(time * 10 + 10)) == .piece else { continue }
                if request.attempt == 0 { plan.reject(0) } else { plan.have(0) }
            }
        }
        #expect(plan.isDone && senders.map(\.count) == [3, 1])
    }

    @Test(arguments: 0..<40)
    func completesWithinConcurrencyLimitsDespiteRandomFailures(seed: Int) throws {
        var rng = rng(seed)
        let count = Int.random(in: 1...12, using: &rng)
        let peers = Int.random(in: 1...6, using: &rng)
        var limits = FetchPlan.Limits()
        limits.atOnce = Int.random(in: 1...12, using: &rng)
        limits.failures = .max
        var plan = plan(count, peers: 0, limits: limits)
        for node in nodes.prefix(peers) {
            let kind: SourceEstimate.Kind = Bool.random(using: &rng) ? .neighbor : .otherZone
            plan.add(
                SourceEstimate(.member(node), kind, rate: [nil, 1e6, 1e8].randomElement(using: &rng) ?? nil))
        }
        var cached: [NodeID: Int] = [:]
        var owed: [FetchPlan.Request] = []
        var here = RangeSet<Int64>()
        for step in 0... {
            try #require(step < 100_000, "seed \(seed)")
            if plan.isDone { break }
            let node = nodes[Int.random(in: 0..<peers, using: &rng)]
            let upTo = node == nodes[0] ? count : Int.random(in: 0...count, using: &rng)
            if upTo >= cached[node] ?? 0 {
                cached[node] = upTo
                plan.note(upTo == count ? nil : [bytes(0..<upTo)], at: node)
            }
            let reader = Int64.random(in: 0...Int64(count) * Self.piece, using: &rng)
            for question in questions(&plan, reader: reader, at: step * 10, &rng) {
                #expect(question.piece < cached[question.node] ?? 0, "seed \(seed)")
                #expect(!here.ranges.contains(where: question.range.overlaps), "seed \(seed)")
                owed.append(question)
            }
            #expect(owed.reduce(0) { $0 + $1.range.count } <= limits.atOnce << 20, "seed \(seed)")
            #expect(plan.isWaiting == !owed.isEmpty, "seed \(seed)")
            guard !owed.isEmpty else { continue }
            let request = owed.remove(at: Int.random(in: 0..<owed.count, using: &rng))
            let whole = bytes(request.piece..<request.piece + 1)
            switch Int.random(in: 0..<40, using: &rng) {
            case 0: plan.failed(request, now: at(step * 10))
            case 1: plan.failed(request, pause: .milliseconds(30), now: at(step * 10))
            default:
                let arrival = plan.arrived(request, now: at(step * 10))
                here.insert(contentsOf: request.range)
                guard arrival == .piece else { break }
                #expect(RangeSet(whole).isSubset(of: here), "seed \(seed)")
                plan.have(request.piece)
            }
        }
        #expect(here == RangeSet(bytes(0..<count)), "seed \(seed)")
    }
}
