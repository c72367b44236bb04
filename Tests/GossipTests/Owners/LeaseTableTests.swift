import Gossip
import Testing

/// Who may fetch what, as one owner keeps it.
@Suite("Lease table") struct LeaseTableTests {
    private let id = InventoryID(rawValue: 7)
    private let one = NodeTag(rawValue: 1)
    private let two = NodeTag(rawValue: 2)
    private let three = NodeTag(rawValue: 3)
    private let span = Duration.seconds(5)

    private func at(_ milliseconds: Int) -> GossipTime { GossipTime() + .milliseconds(milliseconds) }

    // MARK: asking

    @Test func grantsLeaseToFirstRequesterUntilExpiry() {
        var book = LeaseTable()
        #expect(book.ask(id, by: one, for: span, now: at(0)) == one)
        #expect(book.ask(id, by: two, for: span, now: at(0)) == one)
        #expect(book.ask(id, by: three, for: span, now: at(4999)) == one)
        #expect(book.holder(of: id, now: at(4999)) == one)
        #expect(book.holder(of: id, now: at(5000)) == nil)
        #expect(book.ask(id, by: two, for: span, now: at(5000)) == two)
        #expect(book.ask(id, by: one, for: span, now: at(5000)) == two)
        #expect(book.ask(InventoryID(rawValue: 8), by: one, for: span, now: at(5000)) == one)
    }

    @Test func renewalExtendsLeaseByFullDuration() {
        var book = LeaseTable()
        for second in stride(from: 0, to: 30_000, by: 1500) {
            #expect(book.ask(id, by: one, for: span, now: at(second)) == one)
        }
        #expect(book.holder(of: id, now: at(28_500 + 4999)) == one)
        #expect(book.holder(of: id, now: at(28_500 + 5000)) == nil)
    }

    @Test func honorsLeaseGrantedByAnotherOwner() {
        var book = LeaseTable()
        book.note(id, holder: one, for: span, now: at(0))
        #expect(book.ask(id, by: two, for: span, now: at(1000)) == one)
        book.note(id, holder: two, for: span, now: at(2000))
        #expect(book.holder(of: id, now: at(4999)) == one)
        book.note(id, holder: one, for: span, now: at(4000))
        #expect(book.holder(of: id, now: at(8999)) == one)
        book.note(id, holder: two, for: span, now: at(9000))
        #expect(book.holder(of: id, now: at(9000)) == two)
    }

    // MARK: who follows

    private func crowd(_ count: Int, in book: inout LeaseTable) -> [NodeTag] {
        let crowd = (0..<count).map { NodeTag(rawValue: 100 + UInt64($0)) }
        _ = book.ask(id, by: one, for: .seconds(60), now: at(0))
        for tag in crowd { #expect(book.ask(id, by: tag, for: span, now: at(0)) == one) }
        return crowd
    }

    @Test func namesHolderAndEarlierFollowersWhileLeaseLasts() {
        var book = LeaseTable()
        #expect(book.fetchers(of: id, for: two, now: at(0)).isEmpty)
        _ = book.ask(id, by: one, for: .seconds(60), now: at(0))
        _ = book.ask(id, by: two, for: span, now: at(0))
        _ = book.ask(id, by: three, for: span, now: at(1000))
        // A follower that asks again keeps its place.
        _ = book.ask(id, by: two, for: span, now: at(30_000))
        #expect(book.fetchers(of: id, for: two, now: at(59_999)) == [one])
        #expect(book.fetchers(of: id, for: three, now: at(59_999)) == [one, two])
        #expect(book.fetchers(of: id, for: one, now: at(59_999)) == [two, three])
        #expect(book.fetchers(of: id, for: three, now: at(60_000)).isEmpty)
    }

    @Test(arguments: [(5000, true), (10_000, false)])
    func promotedFollowerInheritsFollowersOfRecentLease(time: Int, inherits: Bool) {
        var book = LeaseTable()
        _ = book.ask(id, by: one, for: span, now: at(0))
        _ = book.ask(id, by: two, for: span, now: at(100))
        _ = book.ask(id, by: three, for: span, now: at(200))
        #expect(book.ask(id, by: three, for: span, now: at(time)) == three)
        #expect(book.fetchers(of: id, for: three, now: at(time)) == (inherits ? [two] : []))
    }

    @Test func spreadsCrowdOverEarlierFollowers() {
        var book = LeaseTable()
        let crowd = crowd(1000, in: &book)
        var timesNamed: [NodeTag: Int] = [:]
        for (position, tag) in crowd.enumerated() {
            let named = book.fetchers(of: id, for: tag, now: at(0))
            #expect(named.first == one && Set(named).count == min(position + 1, GossipMessage.tagLimit))
            #expect(named.dropFirst().allSatisfy { $0.rawValue < tag.rawValue })
            for source in named.dropFirst() { timesNamed[source, default: 0] += 1 }
        }
        #expect(timesNamed.values.allSatisfy { $0 <= 24 })
    }

    @Test func namesReachableFollowersInsteadOfUnreachableOnes() {
        var book = LeaseTable()
        let crowd = crowd(100, in: &book)
        let named = book.fetchers(of: id, for: crowd[99], now: at(0)) { $0.rawValue < crowd[7].rawValue }
        #expect(Set(named) == Set([one] + crowd.prefix(7)))
    }

    @Test func limitsFollowers() {
        var book = LeaseTable()
        let crowd = crowd(LeaseTable.followerLimit + 5, in: &book)
        let beyond = Set(crowd.suffix(5))
        #expect(book.fetchers(of: id, for: two, now: at(0)) { beyond.contains($0) } == [one])

        var full = LeaseTable()
        for number in 0...LeaseTable.crowdLimit {
            _ = full.ask(InventoryID(rawValue: 1000 + UInt64(number)), by: two, for: span, now: at(0))
        }
        let few = self.crowd(20, in: &full)
        #expect(Set(full.fetchers(of: id, for: few[19], now: at(0))) == Set([one] + few.prefix(7)))
    }

    // MARK: the end of a lease

    @Test func onlyHolderReleasesLeaseAndClearsFollowers() {
        var book = LeaseTable()
        _ = book.ask(id, by: one, for: span, now: at(0))
        _ = book.ask(id, by: two, for: span, now: at(0))
        book.release(id, by: two)
        #expect(book.holder(of: id, now: at(0)) == one)
        book.release(id, by: one)
        book.release(id, by: one)
        #expect(book.holder(of: id, now: at(0)) == nil)
        #expect(book.ask(id, by: three, for: span, now: at(0)) == three)
        #expect(book.fetchers(of: id, for: one, now: at(0)) == [three])
    }

    @Test func dropsOnlyLeasesOfUnreachableMember() {
        var book = LeaseTable()
        for number in 0..<30 {
            let holder = [one, two, three][number % 3]
            _ = book.ask(InventoryID(rawValue: UInt64(number)), by: holder, for: span, now: at(0))
        }
        book.drop(two)
        book.drop(NodeTag(rawValue: 99))
        for number in 0..<30 {
            let holder = [one, nil, three][number % 3]
            #expect(book.holder(of: InventoryID(rawValue: UInt64(number)), now: at(0)) == holder)
        }
    }

    // MARK: how much is kept

    /// Asks for so many objects that nobody asked for before.
    private func fill(
        _ book: inout LeaseTable, _ count: Int, from start: Int, by tag: NodeTag, for span: Duration,
        now: GossipTime
    ) {
        for number in start..<start + count {
            #expect(book.ask(InventoryID(rawValue: UInt64(number)), by: tag, for: span, now: now) == tag)
        }
    }

    @Test func grantsButDoesNotStoreLeasesBeyondHolderLimit() {
        var book = LeaseTable()
        let beyond = InventoryID(rawValue: UInt64(LeaseTable.holderLimit))
        fill(&book, LeaseTable.holderLimit + 1, from: 0, by: one, for: span, now: at(0))
        #expect(book.holder(of: beyond, now: at(0)) == nil)
        book.note(beyond, holder: one, for: span, now: at(0))
        #expect(book.holder(of: beyond, now: at(0)) == nil)
        #expect(book.ask(beyond, by: two, for: span, now: at(0)) == two)
        #expect(book.holder(of: beyond, now: at(0)) == two)
        // Another's lease that is over makes no room either.
        let over = InventoryID(rawValue: 1 << 41)
        _ = book.ask(over, by: two, for: .milliseconds(1), now: at(0))
        #expect(book.ask(over, by: one, for: span, now: at(2)) == one)
        book.note(over, holder: one, for: span, now: at(2))
        #expect(book.holder(of: over, now: at(2)) == nil)
        // What it has it can renew; what it gives back makes room.
        #expect(book.ask(id, by: one, for: .seconds(9), now: at(0)) == one)
        #expect(book.holder(of: id, now: at(8999)) == one)
        let other = InventoryID(rawValue: 1 << 40)
        book.release(id, by: one)
        _ = book.ask(other, by: one, for: span, now: at(0))
        #expect(book.holder(of: other, now: at(0)) == one)
    }

    @Test func sweepsExpiredLeasesAtMostOncePerSecond() {
        var book = LeaseTable()
        fill(&book, LeaseTable.holderLimit, from: 0, by: one, for: .milliseconds(500), now: at(0))
        let base = 1 << 20
        fill(&book, 1, from: base, by: one, for: span, now: at(500))
        #expect(book.holder(of: InventoryID(rawValue: UInt64(base)), now: at(500)) == one)
        fill(
            &book, LeaseTable.holderLimit - 1, from: base + 1, by: one, for: .milliseconds(500), now: at(500))
        let next = InventoryID(rawValue: 1 << 40)
        for (time, holder) in [(1000, nil), (1499, nil), (1500, one)] as [(Int, NodeTag?)] {
            #expect(book.ask(next, by: one, for: span, now: at(time)) == one)
            #expect(book.holder(of: next, now: at(time)) == holder, "\(time)")
        }
    }

    @Test func limitsTotalStoredLeases() {
        var book = LeaseTable()
        let holders = LeaseTable.limit / LeaseTable.holderLimit
        for holder in 0..<holders {
            fill(
                &book, LeaseTable.holderLimit, from: holder * LeaseTable.holderLimit,
                by: NodeTag(rawValue: 1000 + UInt64(holder)), for: span, now: at(0))
        }
        let late = InventoryID(rawValue: 1 << 40)
        #expect(book.ask(late, by: one, for: span, now: at(0)) == one)
        #expect(book.holder(of: late, now: at(0)) == nil)
        book.drop(NodeTag(rawValue: 1000))
        #expect(book.ask(late, by: one, for: span, now: at(0)) == one)
        #expect(book.holder(of: late, now: at(0)) == one)
    }

    // MARK: doubt

    @Test func suspectedHolderIsProbedThenLosesLease() {
        var book = LeaseTable()
        #expect(book.examine(id, isSuspected: true, lastHeard: nil, now: at(0)) == .stands)
        _ = book.ask(id, by: one, for: span, now: at(0))
        let heard = at(900)
        #expect(book.examine(id, isSuspected: false, lastHeard: heard, now: at(900)) == .stands)
        let course: [(Int, LeaseTable.Examination)] = [
            (1000, .probe), (1050, .stands), (1100, .probe), (1199, .stands), (1250, .probe), (1399, .probe),
            (1400, .ends), (1500, .ends),
        ]
        for (time, expected) in course {
            // Once somebody doubts, whoever asks next need not.
            let examination = book.examine(id, isSuspected: time == 1000, lastHeard: heard, now: at(time))
            #expect(examination == expected, "\(time)")
        }
    }

    @Test func probeReplyClearsSuspicionOfHolder() {
        var book = LeaseTable()
        _ = book.ask(id, by: one, for: .seconds(60), now: at(0))
        #expect(book.examine(id, isSuspected: true, lastHeard: nil, now: at(1000)) == .probe)
        for time in [1200, 1400, 1900, 2000] {
            #expect(book.examine(id, isSuspected: true, lastHeard: at(1100), now: at(time)) == .stands)
        }
        #expect(book.examine(id, isSuspected: true, lastHeard: at(1100), now: at(2001)) == .stands)
        #expect(book.examine(id, isSuspected: false, lastHeard: at(1100), now: at(2002)) == .stands)
        #expect(book.examine(id, isSuspected: true, lastHeard: at(1100), now: at(2003)) == .probe)
        #expect(book.examine(id, isSuspected: true, lastHeard: at(1100), now: at(2403)) == .ends)
    }

    @Test func renewalOrNewHolderClearsSuspicion() {
        for requester in [one, two] {
            var book = LeaseTable()
            _ = book.ask(id, by: one, for: .milliseconds(500), now: at(0))
            #expect(book.examine(id, isSuspected: true, lastHeard: nil, now: at(100)) == .probe)
            #expect(book.ask(id, by: requester, for: span, now: at(500)) == requester)
            #expect(book.examine(id, isSuspected: false, lastHeard: nil, now: at(1000)) == .stands)
        }
    }

    // MARK: any course

    /// The same in the plainest way, without limits.
    private struct Plain {
        var leases: [InventoryID: (holder: NodeTag, expires: GossipTime)] = [:]

        func holder(_ id: InventoryID, _ now: GossipTime) -> NodeTag? {
            leases[id].flatMap { $0.expires > now ? $0.holder : nil }
        }

        mutating func grant(_ id: InventoryID, _ tag: NodeTag, _ span: Duration, _ now: GossipTime) {
            if holder(id, now) ?? tag == tag { leases[id] = (tag, now + span) }
        }
    }

    @Test(
        arguments: 0..<20
    )
    func objectNeverHasMoreThanOneHolder(seed: Int) {
        var rng = GossipRandom(seed: [UInt8](repeating: UInt8(seed), count: 32))
        var (book, plain) = (LeaseTable(), Plain())
        var time = 0
        for step in 0..<2000 {
            time += Int.random(in: 0...40, using: &rng)
            let id = InventoryID(rawValue: UInt64.random(in: 0..<12, using: &rng))
            let tag = NodeTag(rawValue: UInt64.random(in: 0..<6, using: &rng))
            let span = Duration.milliseconds(Int.random(in: 1...600, using: &rng))
            switch Int.random(in: 0..<10, using: &rng) {
            case 0..<6:
                plain.grant(id, tag, span, at(time))
                let holder = book.ask(id, by: tag, for: span, now: at(time))
                #expect(holder == plain.holder(id, at(time)), "seed \(seed), step \(step)")
                let named = book.fetchers(of: id, for: NodeTag(rawValue: 99), now: at(time))
                #expect(named.contains(tag), "seed \(seed), step \(step)")
            case 6, 7:
                plain.grant(id, tag, span, at(time))
                book.note(id, holder: tag, for: span, now: at(time))
            case 8:
                if plain.leases[id]?.holder == tag { plain.leases[id] = nil }
                book.release(id, by: tag)
            default:
                plain.leases = plain.leases.filter { $0.value.holder != tag }
                book.drop(tag)
            }
            for number in 0..<12 as Range<UInt64> {
                let id = InventoryID(rawValue: number)
                let fetchers = book.fetchers(of: id, for: NodeTag(rawValue: 99), now: at(time))
                #expect(book.holder(of: id, now: at(time)) == plain.holder(id, at(time)), "seed \(seed)")
                #expect(fetchers.first == plain.holder(id, at(time)), "seed \(seed)")
                #expect(Set(fetchers).count == fetchers.count, "seed \(seed)")
            }
        }
    }
}
