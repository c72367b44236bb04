import Foundation
import Testing

struct SimulationTests {
    private static let environment = ProcessInfo.processInfo.environment

    /// `EDGENODE_SEED` selects one seed, and prints all that happens in it.
    private static let tracedSeed = environment["EDGENODE_SEED"].flatMap { UInt64($0) }

    private static var seeds: ClosedRange<UInt64> {
        if let tracedSeed { return tracedSeed...tracedSeed }
        return environment["EDGENODE_SOAK"] == "1" ? 1...1000 : 1...40
    }

    private static func run(seed: UInt64) -> Set<SimulatedEvent> {
        var simulation = FleetSimulation(seed: seed, isTraced: tracedSeed != nil)
        simulation.run()
        for line in simulation.world.trace ?? [] { print(line) }
        for violation in simulation.world.violations { Issue.record("seed \(seed): \(violation)") }
        return simulation.world.events
    }

    @Test func fleetsKeepTheInvariantsAndConverge() async {
        var counts: [SimulatedEvent: Int] = [:]
        await withTaskGroup(of: Set<SimulatedEvent>.self) { group in
            for seed in Self.seeds { group.addTask { Self.run(seed: seed) } }
            for await events in group {
                for event in events { counts[event, default: 0] += 1 }
            }
        }
        for event in SimulatedEvent.allCases {
            #expect(counts[event, default: 0] >= Self.seeds.count / 20, "few seeds reach \(event)")
        }
    }

    @Test(arguments: PlantedBug.allCases)
    func aPlantedBugIsCaught(bug: PlantedBug) {
        let isCaught = (1...100 as ClosedRange<UInt64>).contains { seed in
            var simulation = FleetSimulation(seed: seed, bug: bug)
            simulation.run()
            return simulation.world.violations.contains { $0.invariant == bug.invariant }
        }
        #expect(isCaught, "\(bug) violates \(bug.invariant) in no seed")
    }

    @Test func everyInvariantHasAPlantedBug() {
        #expect(Set(PlantedBug.allCases.map(\.invariant)) == Set(Invariant.allCases))
    }
}
