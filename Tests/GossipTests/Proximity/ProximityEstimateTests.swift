import Gossip
import Testing

@Suite("Proximity estimates") struct ProximityEstimateTests {
    private func at(_ milliseconds: Int) -> GossipTime { GossipTime() + .milliseconds(milliseconds) }

    @Test func smoothsRoundTripTimeByOneEighth() {
        var proximity = ProximityEstimate()
        #expect(proximity.roundTrip == nil)
        proximity.sample(.milliseconds(80))
        #expect(proximity.roundTrip == .milliseconds(80))
        proximity.sample(.milliseconds(160))
        #expect(proximity.roundTrip == .milliseconds(90))
        for _ in 0..<200 { proximity.sample(.milliseconds(5)) }
        #expect(proximity.roundTrip.map { abs($0 / .milliseconds(1) - 5) < 0.01 } == true)
    }

    @Test func consecutiveFailuresDoubleBackoffUpToOneMinute() {
        var proximity = ProximityEstimate()
        var now = 0
        for seconds in [2, 4, 8, 16, 32, 60, 60, 60] {
            #expect(!proximity.isDemoted(now: at(now)))
            proximity.failed(now: at(now))
            #expect(proximity.isDemoted(now: at(now + seconds * 1000 - 1)), "\(seconds)")
            #expect(!proximity.isDemoted(now: at(now + seconds * 1000)), "\(seconds)")
            now += seconds * 1000
        }
        // What comes through ends the row; a round trip, which says nothing of the data path, does not.
        proximity.sample(.milliseconds(1))
        proximity.failed(now: at(now))
        #expect(proximity.demotedUntil == at(now + 60_000))
        proximity.note(.delivered, now: at(now))
        proximity.failed(now: at(now + 60_000))
        #expect(proximity.demotedUntil == at(now + 62_000))
    }

    @Test func corruptDataIncursFixedTenMinutePenalty() {
        var proximity = ProximityEstimate()
        proximity.failed(now: at(0), isBadData: true)
        proximity.failed(now: at(1000))
        proximity.note(.delivered, now: at(1000))
        proximity.failed(now: at(2000))
        #expect(proximity.isDemoted(now: at(599_999)) && !proximity.isDemoted(now: at(600_000)))
    }
}
