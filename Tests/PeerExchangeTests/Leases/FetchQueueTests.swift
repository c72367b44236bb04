import FetchPlanning
import Gossip
import ServerTesting
import Testing

@Suite struct FetchQueueTests {
    private struct Owner {
        var queue = FetchQueue()
        var now = GossipTime()

        @discardableResult
        mutating func hear(_ site: LeaseSite, _ claim: ZoneClaim? = nil) -> Bool {
            queue.record(claim ?? site.claim(), by: site.node, in: site.zone, now: now)
        }

        mutating func wait(_ milliseconds: Int) {
            now = now + .milliseconds(milliseconds)
            queue.settle(now: now)
        }

        mutating func news(_ site: LeaseSite) -> ZoneAnswer? { queue.news(for: site.zone, now: now) }
        func answer(_ site: LeaseSite) -> ZoneAnswer { queue.answer(for: site.zone, now: now) }
        func positions(_ sites: LeaseSite...) -> [Int?] { sites.map { answer($0).position } }
    }

    private let (near, middle, far): (LeaseSite, LeaseSite, LeaseSite)

    init() throws {
        (near, middle, far) = try (LeaseSite(1, hops: 2), LeaseSite(2, hops: 3), LeaseSite(3, hops: 4))
    }

    /// Returns an owner that has given the lease to a site.
    private func owner(ledBy site: LeaseSite) -> Owner {
        var owner = Owner()
        owner.hear(site)
        owner.wait(100)
        return owner
    }

    @Test func aLoneZoneGetsTheLeaseAfterItsWindowWithoutMeasuring() {
        var owner = Owner()
        owner.hear(far, far.claim(isMeasured: false))
        owner.wait(99)
        #expect(owner.news(far) == nil)
        owner.wait(1)
        #expect(owner.news(far) == ZoneAnswer(position: 0))
        #expect(owner.news(far) == nil)
    }

    @Test(arguments: [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]])
    func theNearestZoneLeadsWhicheverAsksFirst(order: [Int]) {
        let sites = order.map { [near, middle, far][$0] }
        var owner = Owner()
        for site in sites { owner.hear(site, site.claim(isMeasured: false)) }
        owner.wait(300)
        for site in sites {
            #expect(owner.news(site) == ZoneAnswer(isContested: true))
            owner.hear(site, site.renewal())
        }
        #expect(owner.positions(near, middle, far) == [0, 1, 2])
        #expect(owner.answer(far).ahead == [middle.fetcher(), near.fetcher()])
    }

    @Test func aZoneThatDoesNotReportItsDistanceDelaysTheOthersOnlyUntilTheirLimit() {
        var owner = Owner()
        owner.hear(near, near.claim(isMeasured: false))
        owner.hear(far)
        owner.wait(999)
        #expect(owner.positions(far) == [nil])
        owner.wait(1)
        #expect(owner.positions(far, near) == [0, 1])
    }

    @Test(arguments: [(ZoneClaim.State.yielding, [0, 1]), (.committed, [1, 0])])
    func theLeaderDecidesOnANearerZoneThatComesLater(state: ZoneClaim.State, positions: [Int?]) {
        var owner = owner(ledBy: far)
        owner.hear(near)
        #expect(owner.positions(near) == [nil])
        #expect(owner.news(far)?.rival == near.fetcher())
        owner.hear(far, far.renewal(state))
        #expect(owner.positions(near, far) == positions)
    }

    @Test func aLateZoneIsInsertedBeforeFartherFollowers() {
        var owner = owner(ledBy: near)
        owner.hear(far)
        #expect(owner.news(far)?.ahead == [near.fetcher()])
        owner.hear(middle)
        #expect(owner.news(far)?.ahead.first == middle.fetcher())
    }

    @Test func aZoneThatHasReleasedOrFallenSilentIsInactive() {
        var owner = owner(ledBy: near)
        owner.hear(middle)
        owner.hear(far)
        owner.hear(near, near.renewal(.released))
        #expect(owner.answer(far).ahead.map(\.isActive) == [true, false])
        owner.wait(7000)
        #expect(owner.answer(far).ahead.map(\.isActive) == [false, false])
    }

    @Test func onlyTheLatestDownloadOfAZoneRenewsItsPlace() {
        var owner = owner(ledBy: near)
        owner.hear(near, near.claim(serial: 2))
        let recorded = [
            owner.hear(near, near.renewal(.released)), owner.hear(far, far.renewal()),
            owner.hear(near, near.renewal(serial: 2)),
        ]
        #expect(recorded == [false, false, true])
    }

    @Test func manyZonesFormATreeOfBoundedSize() throws {
        var owner = owner(ledBy: near)
        var followers: [NodeID: Int] = [:]
        for number in 2...FetchQueue.zoneLimit + 10 {
            let site = try LeaseSite(number, hops: 2)
            let isRecorded = owner.hear(site)
            #expect(isRecorded == (number <= FetchQueue.zoneLimit))
            let followed = try #require(owner.answer(site).ahead.first)
            if isRecorded { followers[followed.node, default: 0] += 1 }
        }
        #expect(followers.values.max() == 2)
        #expect(
            sequence(first: 255) { $0 > 0 ? FetchQueue.predecessor(of: $0) : nil }.count { _ in true } <= 12)
    }

    /// Zones claim, yield, release, restart and fall silent at random. Every zone that an answer has ever named as
    /// ahead counts as followed, because a node may act on an old answer.
    @Test(arguments: 0..<40 as Range<UInt64>) func followersNeverFormACycleAndOneZoneLeads(seed: UInt64)
        throws
    {
        var random = SeededRandom(seed: seed)
        let sites = try (0..<7).map { try LeaseSite($0, hops: .random(in: 2...5, using: &random)) }
        var owner = Owner()
        var serials = [UInt32](repeating: 0, count: sites.count)
        var follows: [NodeID: Set<NodeID>] = [:]
        for _ in 0..<120 {
            let index = Int.random(in: sites.indices, using: &random)
            var claim = sites[index].renewal(
                try #require(ZoneClaim.State.allCases.randomElement(using: &random)), serial: serials[index])
            if Int.random(in: 0..<4, using: &random) == 0 {
                serials[index] += 1
                claim = sites[index].claim(isMeasured: .random(using: &random), serial: serials[index])
                if Int.random(in: 0..<4, using: &random) == 0 { claim.window = .zero }
            }
            owner.hear(sites[index], claim)
            owner.wait(try #require([0, 0, 20, 200, 3000].randomElement(using: &random)))
            let answers = sites.map(owner.answer)
            let positions = answers.compactMap(\.position)
            #expect(Set(positions).count == positions.count, "seed \(seed)")
            for (site, answer) in zip(sites, answers) {
                follows[site.node, default: []].formUnion(answer.ahead.map(\.node))
                #expect(answer.ahead.isEmpty == (answer.position ?? 0 == 0), "seed \(seed)")
            }
        }
        while let free = follows.first(where: { $0.value.allSatisfy { follows[$0] == nil } }) {
            follows[free.key] = nil
        }
        #expect(follows.isEmpty, "seed \(seed)")
    }
}
