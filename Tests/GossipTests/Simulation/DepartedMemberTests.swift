import Gossip
import GossipSimulation
import Testing

/// Nodes 1 and 2 stay, and neither is a seed. All other nodes join, and are then destroyed.
@Suite("Many departed members") struct DepartedMemberTests {
    private static let count = 60

    @Test func departedMembersDelayNoHealingAndCostLittle() throws {
        var settings = Simulation.Settings(seed: 1, count: Self.count)
        (settings.seals, settings.checkEvery, settings.seedCount) = (false, 100_000, 1)
        let population = try Populations.shared.population(count: Self.count, zones: settings.zones)
        let simulation = Simulation(settings, population: population)
        simulation.startAll()
        #expect(simulation.run(atMost: seconds(60)) { $0.running == Self.count && $0.isConverged } != nil)
        for number in [0] + (3..<Self.count) { simulation.stop(number) }
        simulation.run(for: seconds(300))
        for number in [1, 2] {
            simulation.stop(number)
            simulation.start(number)
        }
        simulation.run(for: seconds(30))
        for outage in [30.0, 120, 240] {
            #expect(simulation.knowing(1, in: .alive, among: [2]) == 1)
            simulation.network.sides = [0, 1]
            simulation.run(for: seconds(outage))
            #expect(simulation.knowing(1, in: .dead, among: [2]) == 1)
            simulation.network.sides = []
            let healed = simulation.run(atMost: seconds(15)) { $0.knowing(1, in: .alive, among: [2]) == 1 }
            #expect(healed != nil, "after \(outage) s")
            simulation.run(for: seconds(20))
        }
        let before = simulation.nodes[1].traffic.streams
        simulation.run(for: seconds(600))
        // About 60 rounds, each with the seed and three short-lived members, and the routine syncs.
        #expect(simulation.nodes[1].traffic.streams - before < 330)
    }
}
