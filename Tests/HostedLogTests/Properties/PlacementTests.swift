import HostedLog
import ServerTesting
import Support
import Testing

@Suite("Holdings and the placement of replicas")
struct PlacementTests {
    private let digests = (0..<40).map { Catalog.blob("\($0)").digest }

    @Test func holdingsConvergeDespiteLostPagesAndRestarts() throws {
        for seed in seeds(10) {
            var random = SeededRandom(seed: seed)
            var (journal, peer) = (HoldingsJournal(epoch: random.next()), PeerHoldings())
            var (stored, pages) = (Set<Digest>(), [HoldingsPage]())
            let temporary = Catalog.layers[0].digest
            for round in 0..<60 {
                if round % 25 == 24 { (journal, stored) = (HoldingsJournal(epoch: random.next()), []) }
                // This round outdates enough changes to start a new epoch.
                for _ in 0..<(round == 10 ? 6000 : 0) {
                    for isStored in [true, false] { journal.set(temporary, isStored: isStored) }
                }
                for _ in 0..<8 {
                    let (digest, isStored) = (
                        digests.randomElement(using: &random)!, Bool.random(using: &random)
                    )
                    let isChange = isStored ? stored.insert(digest).inserted : stored.remove(digest) != nil
                    try Violation.check(journal.set(digest, isStored: isStored) == isChange, "seed \(seed)")
                }
                pages.append(journal.page(after: peer.cursor))
                let isCurrent = Bool.random(using: &random)
                let before = digests.filter(peer.contains)
                let hasLost = peer.apply(isCurrent ? pages.last! : pages.randomElement(using: &random)!)
                #expect(hasLost || before.allSatisfy(peer.contains), "seed \(seed)")
                if isCurrent { #expect(Set(digests.filter(peer.contains)) == stored, "seed \(seed)") }
            }
        }
    }

    @Test func rereadsHoldingsAfterJournalCompaction() {
        var (journal, peer) = (HoldingsJournal(epoch: 1), PeerHoldings())
        journal.set(digests[0], isStored: true)
        _ = peer.apply(journal.page(after: peer.cursor))
        journal.set(digests[0], isStored: false)
        for _ in 0..<6000 { for isStored in [true, false] { journal.set(digests[1], isStored: isStored) } }
        let hasLost = peer.apply(journal.page(after: peer.cursor))
        #expect(hasLost && !peer.contains(digests[0]) && peer.cursor.position < 6000)
    }

    @Test func paginatesHoldingsAndIgnoresPageAfterGap() {
        var (journal, peer) = (HoldingsJournal(epoch: 1), PeerHoldings())
        let many = (0...HoldingsPage.limit).map { Catalog.blob("\($0)").digest }
        for digest in many { journal.set(digest, isStored: true) }
        let first = journal.page(after: peer.cursor)
        _ = peer.apply(first)
        let second = journal.page(after: peer.cursor)
        #expect(first.hasMore && !second.hasMore && !peer.contains(many.last!))
        _ = peer.apply(second)
        #expect(many.allSatisfy(peer.contains))

        var late = PeerHoldings()
        _ = late.apply(HoldingsJournal(epoch: 1).page(after: late.cursor))
        _ = late.apply(second)
        #expect(late.cursor.position == 0 && !late.contains(many.last!))
    }

    @Test func prefersFewestMissingBytesThenNearestNode() {
        for seed in seeds(100) {
            var random = SeededRandom(seed: seed)
            let candidates = (0..<6).map {
                ReplicaPlacement.Candidate(
                    node: "\($0)", missingBytes: .random(in: 0...2, using: &random),
                    distance: .random(in: 0...2, using: &random))
            }
            let order = ReplicaPlacement.rank(candidates, for: Catalog.groups[0])
            let costs = order.map { candidates[Int($0)!] }.map { Int($0.missingBytes) * 3 + $0.distance }
            #expect(order.sorted() == candidates.map(\.node) && costs == costs.sorted(), "seed \(seed)")
            #expect(
                ReplicaPlacement.rank(candidates.shuffled(using: &random), for: Catalog.groups[0]) == order)
        }
    }

    @Test func spreadsTiesAcrossNodesByGroup() {
        let equal = (0..<4).map { ReplicaPlacement.Candidate(node: "\($0)", missingBytes: 1, distance: 1) }
        #expect(
            Set((0..<100).map { ReplicaPlacement.rank(equal, for: .repository("one/\($0)"))[0] }).count == 4)
    }

    @Test(arguments: 1...3)
    func staggersRepairsBeyondTheNeededNodes(needed: Int) {
        let nodes = ["a", "b", "c", "d", "e"]
        for digest in digests {
            let turns = nodes.map { node in
                ReplicaPlacement.repairTurn(
                    of: node, among: nodes.filter { $0 != node }, for: digest, needed: needed)
            }
            #expect(turns.sorted() == Array(repeating: 0, count: needed) + (1...nodes.count - needed))
        }
    }
}
