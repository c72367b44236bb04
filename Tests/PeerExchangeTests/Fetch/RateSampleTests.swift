import FetchPlanning
import Gossip
import Testing

@Suite("Rate samples") struct RateSampleTests {
    /// Observes a transfer every 25 ms, and returns the first rate and its time in milliseconds.
    private func firstRate(
        _ kind: SourceEstimate.Kind = .otherZone, roundTrip: Int = 1, skipping pause: Range<Int> = 0..<0,
        bytes: (_ milliseconds: Int) -> Int
    ) -> (rate: Double, at: Int)? {
        var pace = RateSample(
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
        var pace = RateSample(from: SourceEstimate(.server("peer"), .neighbor, roundTrip: .milliseconds(1)))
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

    @Test func steadyRateWaitsForTheEndOfSlowStart() throws {
        var sample = RateSample(start: GossipTime(), roundTrip: .milliseconds(100))
        var rate = 150e3
        let rates = (1...100).compactMap { tick in
            rate = min(25e6, rate * 1.15)
            sample.add(Int64(rate * 0.02), now: GossipTime() + .milliseconds(20 * tick))
            return sample.steadyRate
        }
        #expect(try #require(rates.first) > 18e6)
    }

    /// A link delivers 6,000 bytes in each millisecond. After its pause, the node reads 64 kB at a time.
    @Test(arguments: [10, 40, 80, 150], [50, 120, 400]) func lateReadsAreNoSteadyRate(from: Int, length: Int)
    {
        var sample = RateSample(start: GossipTime(), roundTrip: .milliseconds(1))
        var rates: [Double] = []
        for time in 1...2000 where !(from..<from + length).contains(time) {
            while case let unread = Int64(time) * 6000 - sample.bytes, unread > 0 {
                sample.add(min(unread, 64_000), now: GossipTime() + .milliseconds(time))
                if let rate = sample.steadyRate { rates.append(rate) }
            }
        }
        #expect(!rates.isEmpty && rates.allSatisfy { abs($0 / 6e6 - 1) < 0.05 })
    }

    @Test func pauseOfThisNodeRestartsTheObservation() throws {
        #expect(try #require(firstRate(skipping: 200..<1000, bytes: slow)).at >= 1200)
    }
}
