import GossipSimulation
import Testing

@Suite("Many nodes pull one layer at once") struct SwarmTests {
    private func settings(nodes: Int, size: Int64, wan: Double) -> Swarm.Settings {
        var settings = Swarm.Settings()
        (settings.nodes, settings.size, settings.wan) = (nodes, size, wan)
        return settings
    }

    @Test func crowdKeepsUpWithWANLinkOfHalfTheLANRate() {
        let outcome = Swarm.run(settings(nodes: 24, size: 150_000_000, wan: 500e6))
        #expect(outcome.unfinished == 0 && outcome.restarts == 0, "\(outcome)")
        #expect(outcome.seconds <= 1.15 * outcome.bound, "\(outcome)")
        #expect(outcome.upstreamCopies == 1 && outcome.busiestCopies < 3, "\(outcome)")
    }

    @Test func reservesStayIdleOnSlowLAN() {
        var settings = settings(nodes: 8, size: 30_000_000, wan: 20e6)
        settings.lan = 50e6
        let outcome = Swarm.run(settings)
        #expect(outcome.seconds <= 1.25 * outcome.bound && outcome.busiestCopies < 3, "\(outcome)")
    }

    @Test func distantFollowersWaitForSlowWANLink() {
        var settings = settings(nodes: 24, size: 4_000_000, wan: 4e6)
        settings.firstByte = .seconds(5)
        let outcome = Swarm.run(settings)
        #expect(outcome.unfinished == 0 && outcome.upstreamCopies == 1, "\(outcome)")
        #expect(outcome.restarts == 0 && outcome.seconds < outcome.bound + 6, "\(outcome)")
    }

    @Test(arguments: [1, 2] as [UInt64])
    func anotherNodeContinuesAfterLossOfLeaseHolder(seed: UInt64) {
        var settings = settings(nodes: 24, size: 50_000_000, wan: 100e6)
        (settings.loss, settings.seed) = (.seconds(2), seed)
        let outcome = Swarm.run(settings)
        #expect(outcome.unfinished == 0 && outcome.upstreamCopies <= 1.1, "seed \(seed): \(outcome)")
        #expect(outcome.seconds < outcome.bound + 8, "seed \(seed): \(outcome)")
    }

    @Test func seedDeterminesOutcome() {
        let settings = settings(nodes: 12, size: 20_000_000, wan: 500e6)
        #expect(Swarm.run(settings) == Swarm.run(settings))
    }
}
