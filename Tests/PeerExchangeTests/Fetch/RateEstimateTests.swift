import FetchPlanning
import Gossip
import Testing

@Suite("Rate estimates") struct RateEstimateTests {
    /// A member whose replies are recorded, with times in milliseconds.
    private struct Member {
        var estimate = RateEstimate()
        var roundTrip = 0
        var time = 0

        private func at(_ time: Int) -> GossipTime { GossipTime() + .milliseconds(time) }

        /// In kB/s.
        var rate: Int? { estimate.measurement(now: at(time)).map { Int(($0.rate / 1000).rounded()) } }

        /// Records replies, each of which is requested when the previous one has arrived.
        mutating func reply(
            _ count: Int, in took: Int, times: Int = 1, after pause: Int = 1000,
            _ evidence: RateEstimate.Evidence = .stored
        ) {
            time += pause
            for _ in 0..<times {
                estimate.replied(
                    count, evidence, asked: at(time), roundTrip: .milliseconds(roundTrip),
                    now: at(time + took))
                time += took
            }
        }
    }

    @Test func measuresLargeOrLongTransfer() {
        var (fast, slow) = (Member(), Member())
        fast.reply(1_000_000, in: 10)
        slow.reply(16_000, in: 128, times: 3)
        #expect(fast.rate == 100_000 && slow.rate == 125)
    }

    @Test func ignoresTinyFilesAndBursts() {
        var member = Member()
        member.reply(300, in: 10, times: 1000)
        for _ in 0..<100 { member.reply(30_000, in: 1) }
        #expect(member.rate == nil)
    }

    @Test func followsChangedLinkAtOnceAndExpires() {
        var member = Member()
        member.reply(1_000_000, in: 400)
        member.reply(64_000, in: 256)
        #expect(member.rate == 250)
        member.time += 600_000
        #expect(member.rate == nil)
    }

    @Test func slowStartDoesNotLowerEstimate() {
        var member = Member(roundTrip: 100)
        member.reply(50_000_000, in: 5100)
        member.reply(256_000, in: 500)
        #expect(member.rate == 10_000)
        member.reply(256_000, in: 2100)
        #expect(member.rate == 128)
    }

    @Test func farMemberCountsWithTheEndOfItsSlowStart() throws {
        var member = Member(roundTrip: 300)
        for kilobytes in [32, 64, 100, 150, 200, 270, 390, 510, 560] {
            member.reply(kilobytes * 1000, in: 300, after: 0)
        }
        #expect(try #require(member.rate) > 1700)
    }

    @Test func waitForContentIsNotTimeOnLink() {
        var member = Member()
        member.reply(100_000, in: 5000, .prepared)
        member.reply(100_000, in: 100, times: 3, after: 0, .prepared)
        #expect(member.rate == 1000)
        member.reply(100_000, in: 1000, times: 5, .relayed)
        #expect(member.rate == 1000)
    }

    @Test func concurrentResponsesOfServerAddUp() {
        var estimate = RateEstimate()
        let (start, end) = (GossipTime(), GossipTime() + .milliseconds(200))
        for _ in 0..<2 { estimate.begin(now: start) }
        for _ in 0..<2 { estimate.received(200_000, now: end) }
        for _ in 0..<2 { estimate.end(now: end) }
        #expect(estimate.measurement(now: end)?.rate == 2_000_000)
    }
}
