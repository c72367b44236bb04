import Foundation
import Testing

struct SimulationTests {
    @Test func fleetsStayConsistentAndConverge() async {
        let seeds = ProcessInfo.processInfo.environment["EDGENODE_SOAK"] == "1" ? 1000 : 200
        var events: [String: Int] = [:]
        await withTaskGroup(of: [String: Int].self) { group in
            for seed in 1...UInt64(seeds) {
                group.addTask {
                    var simulation = FleetSimulation(seed: seed)
                    do { try simulation.run() } catch { Issue.record("seed \(seed): \(error)") }
                    return simulation.events
                }
            }
            for await counts in group { events.merge(counts, uniquingKeysWith: +) }
        }
        // The seeds must reach every state, or the checks above prove little.
        let kinds = "failed rolled_back pending fetching waiting complete promotion rollback recovery"
        for kind in kinds.split(separator: " ") {
            #expect(events[String(kind), default: 0] > seeds / 10, "\(kind)")
        }
    }
}
