import ChunkStore
import FoundationEssentials
import Logging
import PullThrough
import ServerTesting
import Support
import Synchronization
import Upstream

/// One run of a `NameScenario` with the product's `UpstreamPool`, `NamePuller` and store (Tests/README.md, "The
/// simulation of names").
final class NameSimulation: Sendable {
    /// What a restart replaces.
    private struct Process {
        let server: NameServer
        let name: SimulatedName
        let puller: NamePuller
    }

    private let scenario: NameScenario
    private let mistake: SimulatedName.Mistake?
    private let clock: NodeClock
    private let coordinator: FetchCoordinator
    private let results = Mutex<[NameResult]>([])

    /// Returns the violated invariants.
    static func run(
        _ scenario: NameScenario, with mistake: SimulatedName.Mistake?, on scheduler: Scheduler,
        isTraced: Bool
    ) throws -> [String] {
        try Simulation.withDirectory { directory in
            let clock = NodeClock(time: VirtualTime(), pauses: [])
            let simulation = try scheduler.run {
                try await NameSimulation(scenario, mistake, clock, in: directory)
            }
            let violations = try scheduler.run(in: clock.time) { try await simulation.play() }
            try scheduler.run { await simulation.coordinator.store.close() }
            if isTraced {
                print(
                    "round trip \(scenario.roundTrip), connection \(scenario.connectTime), branch \(scenario.isBranch)"
                )
                for phase in scenario.phases { print(phase.span, phase.condition) }
                for result in simulation.results.withLock({ $0 }) { print(result) }
            }
            return violations
        }
    }

    private init(
        _ scenario: NameScenario, _ mistake: SimulatedName.Mistake?, _ clock: NodeClock, in directory: String
    ) async throws {
        self.scenario = scenario
        self.mistake = mistake
        self.clock = clock
        let logger = Logger(label: "node") { _ in SwiftLogNoOpLogHandler() }
        let storeClock = StoreClock { FakeTime.milliseconds + Int64(clock.time.milliseconds) }
        var configuration = ChunkStore.Configuration(
            directory: "\(directory)/store", reservedFree: 0, memory: .init(bytes: 1 << 20), threads: 1,
            groupCommitDelay: .zero)
        configuration.maintenance.isEnabled = false
        let disk = SimulatedDisk(room: .max, isReadable: true)
        coordinator = FetchCoordinator(
            store: try await ChunkStore.open(configuration, files: disk, clock: storeClock, logger: logger),
            clock: storeClock, metrics: ContentMetrics(), peers: nil, monotonicClock: clock, logger: logger)
    }

    private func start() throws -> Process {
        let server = NameServer(scenario, clock: clock, measuresRoundTrips: mistake != .shortsighted)
        let pool = UpstreamPool(
            transport: server, metrics: UpstreamMetricsFamily(), clock: clock, logger: coordinator.logger)
        let settings = NamePuller.Settings(
            timeout: mistake == .impatient ? .seconds(3) : NamePlan.waitLimit, missFor: .zero,
            missForAtLeast: .zero,
            missesAtMost: 1)
        return Process(
            server: server,
            name: SimulatedName(
                name: try ReferenceName("name/app"), pool: pool, clock: coordinator.clock,
                isBranch: scenario.isBranch,
                mistake: mistake),
            puller: NamePuller(settings, coordinator: coordinator, logger: coordinator.logger))
    }

    private func play() async throws -> [String] {
        var process = try start()
        var processStart = 0.0
        for pull in scenario.pulls {
            try await clock.sleep(untilSecond: pull.time)
            if pull.followsRestart {
                process = try start()
                processStart = pull.time
            }
            Task { [process, processStart] in await self.pull(from: process, startedAt: processStart) }
        }
        // The last request may take a minute to fail.
        let probingEnd = clock.time.seconds + 75 + UpstreamHealth.silenceMemory / .seconds(1)
        try await clock.sleep(untilSecond: probingEnd + 30)
        let results = results.withLock { $0 }
        var violations = results.compactMap { $0.violation(in: scenario, beside: results) }
        if results.count != scenario.pulls.count { violations.append("a pull has not ended") }
        if process.server.lastProbe.withLock({ $0 }) > probingEnd {
            violations.append("the probes do not end")
        }
        return violations
    }

    private func pull(from process: Process, startedAt processStart: Double) async {
        let start = clock.time.seconds
        let cached = await coordinator.content(process.name.name)
        var answer = NameResult.Answer.error
        switch await process.puller.answer(process.name, cached: cached) {
        case .found(let content, let stale):
            let bytes = (try? await content.object.wholeBytes(atMost: 100)) ?? []
            answer = stale == nil ? .current(Int(String(decoding: bytes, as: UTF8.self)) ?? -1) : .cached
        case .failed(.upstream(.refused(let response)), _) where response.status == 401: answer = .refusal
        case .failed: break
        }
        let result = NameResult(
            span: start...clock.time.seconds, answer: answer, wasCached: cached != nil,
            processStart: processStart,
            longestConnection: process.server.longestConnection.withLock { $0 })
        results.withLock { $0.append(result) }
    }
}
