import FetchPlanning
import Gossip
import Testing

@Suite("The pace of a transfer") struct TransferPaceTests {
    /// Observes a transfer every 25 ms, and returns the first rate and its time in milliseconds.
    private func firstRate(
        _ kind: SourceEstimate.Kind = .otherZone, roundTrip: Int = 1, skipping pause: Range<Int> = 0..<0,
        bytes: (_ milliseconds: Int) -> Int
    ) -> (rate: Double, at: Int)? {
        var pace = TransferPace(
            from: SourceEstimate(.server("peer"), kind, roundTrip: .milliseconds(roundTrip)))
        for time in stride(from: 0, to: 4000, by: 25) where !pause.contains(time) {
            pace.observe(Int64(bytes(time)), now: GossipTime() + .milliseconds(time))
            if let rate = pace.rate { return (rate, time) }
        }
        return nil
    }

    /// Parts of 16 KiB at 1 Mbit/s, after a burst of six.
    private func slow(_ time: Int) -> Int { time == 0 ? 0 : (6 + time / 131) * 16_384 }

    @Test(arguments: [true, false]) func waitingForOwnStoreIsNotSlowness(isStoreSlow: Bool) {
        var pace = TransferPace(from: SourceEstimate(.server("peer"), .neighbor, roundTrip: .milliseconds(1)))
        var hasRate = false
        for time in stride(from: 0, to: 6000, by: 100) {
            let pieces = Int64(time / 800)
            pace.observe(pieces << 20, isWriting: isStoreSlow, now: GossipTime() + .milliseconds(time))
            hasRate = hasRate || pace.rate != nil
        }
        #expect(hasRate == !isStoreSlow)
    }

    @Test func lateRestOfFirstRequestsShowsSlowLink() throws {
        let found = try #require(firstRate { $0 < 125 ? 0 : 16_384 })
        #expect(found.at == 325 && found.rate < 125_000)
    }

    @Test func slowLinkShowsAfterThreeParts() throws {
        let found = try #require(firstRate(bytes: slow))
        #expect(found.at <= 300 && abs(found.rate / 125_000 - 1) < 0.1)
        #expect(try #require(firstRate(.neighbor, bytes: slow)).at >= 1000)
    }

    @Test func silenceIsNoRate() {
        #expect(firstRate { $0 < 2000 ? 0 : 1 << 20 } == nil)
    }

    @Test func bytesThatKeepAClientWaitingAreNoRate() {
        #expect(firstRate { 100_000 + $0 / 500 * 256 } == nil)
    }

    @Test func slowStartIsNoRate() {
        #expect(firstRate(roundTrip: 300) { (65_536 << ($0 / 300)) - 65_536 } == nil)
    }

    @Test func pauseOfThisNodeRestartsTheObservation() throws {
        #expect(try #require(firstRate(skipping: 200..<1000, bytes: slow)).at >= 1200)
    }
}
