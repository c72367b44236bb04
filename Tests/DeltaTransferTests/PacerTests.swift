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
        var (limited, distant) = (LinkProbe(), LinkProbe())
        for (kibibytes, time) in [(64, 0.1), (16, 0.113), (16, 0.126)] {
            limited.record(kibibytes << 10, at: time)
        }
        for (kibibytes, time) in [(14, 0.1), (28, 0.2), (54, 0.301)] {
            distant.record(kibibytes << 10, at: time)
        }
        #expect(limited.isSlow(roundTrip: 0.1))
        #expect(!distant.isSlow(roundTrip: 0.1))
    }
}
