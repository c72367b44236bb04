import Gossip
import GossipSimulation
import Testing

/// Thirty shops of three nodes each, 50 ms from each other.
@Suite("Many sites in one cluster") struct SiteTests {
    private static let sites = 30

    private func simulation() throws -> Simulation {
        let zones = try (0..<Self.sites).map { try Zone("shop\($0)") }
        var settings = Simulation.Settings(seed: 1, count: Self.sites * 3)
        (settings.zones, settings.seals, settings.checkEvery) = (zones, false, 100_000)
        let simulation = Simulation(
            settings, population: try Populations.shared.population(count: settings.count, zones: zones))
        (simulation.network.siteCount, simulation.network.siteDelay) = (Self.sites, 50_000_000)
        simulation.startAll()
        #expect(simulation.run(atMost: seconds(60)) { $0.running == settings.count && $0.isConverged } != nil)
        simulation.run(for: seconds(30))
        return simulation
    }

    /// What went over each line, both ways, headers included.
    private func bytes(_ simulation: Simulation, since before: [Traffic]) -> [Int] {
        zip(simulation.lines, before).map {
            $0.datagramBytes + $0.streamBytes - $1.datagramBytes - $1.streamBytes
        }
    }

    @Test func sitesPropagateChangesQuicklyWithLittleIdleTraffic() throws {
        let simulation = try simulation()
        simulation.run(for: seconds(60))
        try idle(simulation)
        try leases(simulation)
        try news(simulation)
        try deaths(simulation)
    }

    private func idle(_ simulation: Simulation) throws {
        let before = simulation.lines
        simulation.run(for: seconds(300))
        let idle = bytes(simulation, since: before).map { $0 / 300 }
        let (mean, most) = (idle.reduce(0, +) / Self.sites, idle.max() ?? .max)
        print("idle: \(mean) bytes/s over a line, \(most) over the busiest")
        #expect(mean < 60 && most < 120)
    }

    /// One node of each site fetches what all want.
    private func leases(_ simulation: Simulation) throws {
        let tokens = simulation.nodes.map { simulation.ask(Simulation.object(1), at: $0.number) }
        simulation.run(for: seconds(1))
        var granted = Array(repeating: 0, count: Self.sites)
        for answer in simulation.log.answers where tokens.contains(answer.token) {
            if case .granted = answer.answer.lease { granted[answer.node % Self.sites] += 1 }
        }
        #expect(granted.allSatisfy { $0 == 1 }, "\(granted)")
    }

    private func news(_ simulation: Simulation) throws {
        let (before, others) = (simulation.lines, simulation.settings.count - 1)
        var spans: [Double] = []
        for number in 0..<5 {
            let (object, holder) = (Simulation.object(100 + number), number * 7)
            simulation.hold([object], at: holder)
            let span = simulation.run(atMost: seconds(20)) { $0.knowing(object, of: holder) == others }
            spans.append(Double(try #require(span)) / 1e9)
            simulation.run(for: seconds(5))
        }
        let mean = bytes(simulation, since: before).reduce(0, +) / Self.sites / 5
        spans.sort()
        print("news: known everywhere after \(spans) s, for \(mean) bytes over a line")
        // About one rumor in ten misses a node, which then learns of the change from a probe.
        #expect(spans[2] < 3 && spans[4] < 12 && mean < 4_500)
    }

    private func deaths(_ simulation: Simulation) throws {
        // One of a site, then all of another: only other sites can miss those.
        for (gone, limit) in [([4], 40.0), ([5, 35, 65], 90.0)] {
            for node in gone { simulation.stop(node) }
            let site = [gone[0], gone[0] + Self.sites, gone[0] + 2 * Self.sites].filter { !gone.contains($0) }
            let near = simulation.run(atMost: seconds(200)) {
                $0.knowing(gone[0], in: .dead, among: site) == site.count
            }
            let first = Double(try #require(near)) / 1e9
            let all = simulation.run(atMost: seconds(200)) { simulation in
                gone.allSatisfy { simulation.knowing($0, in: .dead) == simulation.running }
            }
            let span = first + Double(try #require(all)) / 1e9
            print("gone: \(gone.count) of a site, missed there after \(first) s, everywhere after \(span) s")
            #expect(first < 14 && span < limit)
        }
    }
}
