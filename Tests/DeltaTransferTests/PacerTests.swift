import FetchPlanning
import Testing

@testable import DeltaTransfer

@Suite struct PacerTests {
    @Test func noPullIsMuchSlowerThanThePlainLayer() {
        for pull in PacingSimulation.grid {
            let limit = 1.1 * pull.plainTime + 0.5
            #expect(pull.run().time <= limit, "\(pull)")
        }
    }

    @Test(arguments: [2.0, 10]) func aSlowLinkWaitsForABusySenderAndSite(megabits: Double) {
        let pull = PacingSimulation(megabits: megabits, startup: 6, rebuildRate: 2e6)
        let result = pull.run()
        #expect(result.share < pull.share + 0.02)
        #expect(result.time < pull.plainTime)
    }

    @Test func aDeltaThatIsFasterThanTheLinkSavesBytes() {
        #expect(PacingSimulation(megabits: 20).run().share < 0.3)
        #expect(PacingSimulation(size: 500e6, megabits: 50, startup: 3).run().share < 0.06)
    }

    @Test func layersThatShareALinkDoNotLag() {
        for (layers, step) in [(1, Pacer.Step.both), (4, .delta)] {
            var pacer = Pacer(range: 0..<50_000_000, roundTrip: 0.01)
            let next = pacer.next(Pacer.Progress(time: 4, offset: 5_000_000, linkRate: 5e6, layers: layers))
            #expect(next == step)
        }
    }

    @Test func theProbeIgnoresBurstsAndSlowStart() {
        func result(_ parts: [(Int, Double)], roundTrip: Double) -> LinkProbe.Result {
            var probe = LinkProbe()
            for (kibibytes, time) in parts { probe.record(kibibytes << 10, at: time) }
            return probe.result(roundTrip: roundTrip)
        }
        #expect(result([(64, 0.01), (16, 0.023), (16, 0.036)], roundTrip: 0.01) == .slow)
        #expect(result([(64, 0.1), (32, 0.101)], roundTrip: 0.1) == .fast)
        // Slow start sends in bursts with CUBIC, and evenly with BBR.
        #expect(result([(14, 0.1), (28, 0.2), (54, 0.301)], roundTrip: 0.1) == .inconclusive)
        #expect(result([(64, 0.3), (16, 0.33), (16, 0.36)], roundTrip: 0.1) == .inconclusive)
    }

    @Test func theMeterWaitsForTheEndOfSlowStart() throws {
        var (meter, rate) = (RateMeter(), 150e3)
        let rates = (0..<100).compactMap { tick in
            rate = min(25e6, rate * 1.15)
            return meter.record(Int(rate * 0.02), at: Double(tick) * 0.02, roundTrip: 0.1)
        }
        #expect(try #require(rates.first) > 18e6)
    }
}
