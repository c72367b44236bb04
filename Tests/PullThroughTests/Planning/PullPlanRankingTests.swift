import PullThrough
import Support
import Testing
import Upstream

/// How a body moves from slow peers to a source, and back.
@Suite struct PullPlanRankingTests: PullPlanScript {
    private typealias Line = PullPlanLine

    private func fetching(isLeased: Bool) -> [Line] {
        [
            Line(.start(), .askPeers()),
            Line(
                .offered(size: 1000, digest: nil, isLeased: isLeased, isRemote: isLeased), .begin(size: 1000)),
            Line(.done, .fetchFromPeers),
        ]
    }

    @Test func sourceContinuesAfterSlowZone() {
        play(
            Self.nodes(Self.layer),
            fetching(isLeased: true) + [
                Line(.outpaced(contiguousEnd: 300, gained: true), .ask(.init(0, from: 300))),
                Line(.answered(offset: 300, total: 1000), .read(300..<1000)),
            ])
    }

    @Test func leavingSlowNeighborNeedsTheLease() {
        play(
            Self.nodes(Self.layer),
            fetching(isLeased: false) + [
                Line(.outpaced(contiguousEnd: 300, gained: true), .askPeers()),
                Line(.passedOver(isLeased: true), .ask(.init(0, from: 300))),
            ])
    }

    @Test func asksHolderThatBecomesKnownBeforeGivingUp() {
        var plan = play(
            Self.nodes(Self.layer),
            [Line(.start(), .askPeers()), Line(.notOffered(isLeased: true), .ask(.init(0)))])
        plan.handle(.lateHolder)
        #expect(plan.next(.failed(Self.refused(404))) == .askPeers())
        guard case .giveUp = plan.next(.notOffered(isLeased: true)) else {
            Issue.record("the peers are asked more than once for one new holder")
            return
        }
    }

    @Test func restartAfterBadDataAsksPeersOnceTheSourceHasFailed() {
        play(
            Self.with(Self.nodes(Self.layer)) { $0.asksPeersLast = true },
            [
                Line(.start(), .ask(.init(0))), Line(.failed(Self.refused(404)), .askPeers()),
                Line(.offered(size: 1000, digest: nil), .begin(size: 1000)),
                Line(.done, .fetchFromPeers),
                Line(.stopped(contiguousEnd: 1000, gained: true), .finish(size: 1000)),
            ])
    }

    @Test func returnsToPeersWhenEverySourceHasFailed() {
        play(
            Self.with(Self.nodes(Self.layer)) { $0.fallsBack = [true, false] },
            [
                Line(.start(), .askPeers()), Line(.passedOver(isLeased: true), .ask(.init(0))),
                Line(.failed(Self.refused(404)), .ask(.init(1))),
                Line(.failed(Self.refused(404)), .askPeers()),
                Line(.offered(size: 1000, digest: nil, isLeased: true), .begin(size: 1000)),
                Line(.done, .fetchFromPeers),
                Line(.stopped(contiguousEnd: 1000, gained: true), .finish(size: 1000)),
            ])
    }
}
