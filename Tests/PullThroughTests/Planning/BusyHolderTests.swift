import FetchPlanning
import PullThrough
import Support
import Testing
import Upstream

/// How long a download waits for peers that have its body but are busy.
@Suite struct BusyHolderTests: PullPlanScript {
    private typealias Line = PullPlanLine

    private static let busy = SteppedPlan.Outcome.notOffered(isLeased: true, isBusy: true)
    private static let away = UpstreamFailure.unable(upstream: "a", reason: "away")

    /// Returns a plan whose holders have answered "busy" until it asked the server, and how long that took.
    private func waitUntilLeft(size: Int64, _ change: (inout Measurements) -> Void = { _ in })
        -> (plan: SteppedPlan, waited: Duration)
    {
        var plan = play(Self.with(Self.nodes(Self.layer)) { $0.size = size }, [Line(.start(), .askPeers())])
        plan.measured.servers = [SourceEstimate(.server("a"), .upstream, rate: 5e6)]
        change(&plan.measured)
        let start = plan.now
        for _ in 0..<200 {
            guard case .waitForSlot = plan.next(Self.busy) else { break }
            #expect(!plan.plan.isFed, "others would follow a node that gets nothing")
            _ = plan.next(.done)
        }
        #expect(plan.step == .ask(.init(0)))
        return (plan, plan.now - start)
    }

    @Test func asksABusyHolderAgainInsteadOfTheServer() {
        for body in [Self.layer, Self.module].map(Self.nodes) {
            let lines = [
                Line(.start(), .askPeers()), Line(Self.busy, .waitForSlot(.milliseconds(100))),
                Line(.done, .askPeers()), Line(Self.busy, .waitForSlot(.milliseconds(200))),
            ]
            let again = lines + [Line(.done, .askPeers())]
            play(body, again + [Line(.offered(size: 9, digest: nil), .begin(size: 9))])
            // They do not have it any more.
            play(body, again + [Line(.notOffered(isLeased: true), .ask(.init(0)))])
        }
    }

    @Test func busyPiecesSpendNoTries() {
        var plan = play(
            Self.nodes(Self.layer),
            [
                Line(.start(), .askPeers()), Line(.offered(size: 9, digest: nil), .begin(size: 9)),
                Line(.done, .fetchFromPeers),
            ])
        for _ in 0..<8 {
            _ = plan.next(.stopped(contiguousEnd: 0, gained: false, isBusy: true), after: .seconds(3))
            #expect(plan.next(.done) == .askPeers())
            #expect(plan.next(.offered(size: 9, digest: nil)) == .fetchFromPeers)
        }
    }

    @Test func rankingLeavesTheHolderOnceTheServerIsFourTimesSooner() {
        // The server needs 2 s, and the holder 0.8 s once it is free.
        let alone = waitUntilLeft(size: 10_000_000).waited
        #expect(alone >= .seconds(7.2) && alone < .seconds(9.3))
        let shared = waitUntilLeft(size: 5_000_000) { $0.sharers = 2 }.waited
        #expect(shared == alone)
        #expect(waitUntilLeft(size: 5_000_000) { $0.neighbors = 1 }.waited >= .seconds(7.6))
    }

    @Test func clientGetsAResponseBeforeItTimesOut() {
        let waited = waitUntilLeft(size: 1000) { $0.ranking.savesBytes = true }.waited
        #expect(waited >= .seconds(20) && waited < .seconds(23))
    }

    @Test func holdersAreAskedAgainWhileNoServerWorks() {
        var plan = waitUntilLeft(size: 1000).plan
        guard case .waitForSlot = plan.next(.failed(Self.away)) else {
            Issue.record("the plan does not wait: \(plan.step)")
            return
        }
        #expect(plan.next(.done) == .askPeers())
        #expect(plan.next(Self.busy) == .ask(.init(0)))
        #expect(plan.next(.failed(Self.away), after: .seconds(240)) == .giveUp(.busy(Self.away)))
    }

    @Test func pauseOfThisProcessDoesNotCountAgainstTheHolder() {
        var plan = play(Self.nodes(Self.layer), [Line(.start(), .askPeers())])
        _ = plan.next(Self.busy)
        #expect(plan.next(.done, after: .seconds(60)) == .askPeers())
        #expect(plan.next(Self.busy) == .waitForSlot(.milliseconds(200)))
    }

    @Test func nobodyWaitsAfterTheClientHasLeft() {
        play(
            Self.nodes(Self.layer),
            [
                Line(.start(), .askPeers()), Line(Self.busy, .waitForSlot(.milliseconds(100))),
                Line(.done, .giveUp(.unwanted), isWanted: false),
            ])
    }
}
