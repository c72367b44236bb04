import FoundationEssentials
import Glibc
import PullThrough
import Support
import Synchronization

/// One run of a scenario.
final class Simulation: Sendable {
    /// The time within which every reader must have ended, in seconds. The slowest link carries all requests of a
    /// scenario in about 80 seconds.
    static let readerLimit = 200.0
    /// The time after the last reader within which every download must have ended.
    static let downloadLimit = 120.0

    let world: World
    let nodes: [SimulatedNode]
    let readings: [Reading]
    private let network: SimulatedNetwork

    /// Runs a scenario, and returns the violated invariants and the kinds of events that the planners have handled.
    static func run(_ scenario: Scenario, on scheduler: Scheduler, isTraced: Bool) throws -> (
        violations: [String], events: Set<Decisions.EventKind>
    ) {
        try withDirectory { directory in
            let world = try World(scenario, isTraced: isTraced)
            let simulation = try scheduler.run { try await Simulation(world, in: directory) }
            try scheduler.run(in: world.time) { try await simulation.play() }
            let violations = try scheduler.run {
                let violations = try await Invariants(simulation).violations()
                await simulation.close()
                return violations
            }
            return (violations, Set(simulation.nodes.flatMap(\.decisions.summary.events)))
        }
    }

    /// Runs `body` with an empty directory, in memory if possible.
    static func withDirectory<Value>(_ body: (String) throws -> Value) throws -> Value {
        let parent = access("/dev/shm", W_OK) == 0 ? "/dev/shm" : FileManager.default.temporaryDirectory.path
        let directory = "\(parent)/edgenode-simulation-\(UUID())"
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: false)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        return try body(directory)
    }

    private init(_ world: World, in directory: String) async throws {
        self.world = world
        let gossip = SimulatedGossip(world)
        network = SimulatedNetwork(world)
        var nodes: [SimulatedNode] = []
        for number in world.scenario.nodes.indices {
            nodes.append(
                try await SimulatedNode(number, gossip: gossip, network: network, directory: directory))
        }
        self.nodes = nodes
        readings = world.scenario.readers.indices.map { Reading($0, in: world) }
    }

    /// Returns when the readers, the downloads and their timers have ended, or should have.
    private func play() async throws {
        for reading in readings { Task { await reading.run(on: nodes[reading.reader.node]) } }
        try await wait(atMost: Self.readerLimit) {
            readings.allSatisfy { $0.progress.withLock { $0.outcome != nil } }
        }
        try await wait(atMost: Self.downloadLimit) {
            nodes.allSatisfy(\.coordinator.inFlight.isEmpty) && world.time.timerCount == 0
        }
    }

    private func wait(atMost seconds: Double, until condition: () -> Bool) async throws {
        let deadline = world.time.seconds + seconds
        repeat {
            try await world.time.sleep(until: world.time.seconds + 1)
        } while !condition() && world.time.seconds < deadline
    }

    private func close() async {
        network.servers.withLock { $0 = [:] }
        for node in nodes { await node.store.close() }
    }
}
