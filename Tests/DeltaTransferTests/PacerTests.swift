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

    @Test(arguments: [0.3, 2, 6], [1e6, 2e6, 15e6])
    func theBytesAt20MegabitsDoNotDependOnTheLoad(startup: Double, rebuildRate: Double) {
        let shares = (0..<UInt64(50)).map { seed in
            PacingSimulation(
                size: 10.4e6, megabits: 20, startup: startup, rebuildRate: rebuildRate, jitter: seed
            )
            .run().share
        }
        // The delta has 5% of the layer, and the rest measures the link.
        #expect(shares.allSatisfy { $0 < 0.35 }, "by seed: \(shares)")
        #expect(shares.reduce(0, +) / 50 < 0.17)
    }

    @Test func aStalledDeltaIsAbandonedAt20Megabits() {
        let pull = PacingSimulation(megabits: 20, startup: 1000)
        #expect((30..<31 + 2 * pull.plainTime).contains(pull.run().time))
    }

    @Test(arguments: [0.2, 3]) func aShortTransferComputesNoDelta(startup: Double) {
        let pull = PacingSimulation(size: 13.7e6, megabits: 50, startup: startup, share: 0.3)
        #expect(abs(pull.run().share - 1) < 0.01)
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
        func result(_ parts: [(Int, Double)], isWhole: Bool = false, roundTrip: Double) -> ProbeResult {
            ProbeResult(
                of: parts.map { ($0 << 10, .seconds($1)) }, isWhole: isWhole, roundTrip: .seconds(roundTrip),
                slowRate: Pacer.slowRate)
        }
        #expect(result([(64, 0.01), (16, 0.023), (16, 0.036)], roundTrip: 0.01) == .slow)
        #expect(result([(64, 0.1), (32, 0.101)], roundTrip: 0.1) == .fast)
        // Slow start sends in bursts with CUBIC, and evenly with BBR.
        #expect(result([(14, 0.1), (28, 0.2), (54, 0.301)], roundTrip: 0.1) == .inconclusive)
        #expect(result([(64, 0.3), (16, 0.33), (16, 0.36)], roundTrip: 0.1) == .inconclusive)
        #expect(result([(96, 0.039)], isWhole: true, roundTrip: 0.01) == .inconclusive)
        #expect(result([(96, 0.041)], isWhole: true, roundTrip: 0.01) == .slow)
    }
}
