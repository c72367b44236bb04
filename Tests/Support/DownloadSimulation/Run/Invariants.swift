import ChunkStore
import PullThrough
import Support
import Synchronization

/// The promises that must hold at the end of every simulation.
struct Invariants {
    private let simulation: Simulation
    private let scenario: Scenario
    private let facts: Journal.Facts

    init(_ simulation: Simulation) {
        self.simulation = simulation
        scenario = simulation.world.scenario
        facts = simulation.world.journal.facts.withLock { $0 }
    }

    func violations() async throws -> [String] {
        var violations = simulation.readings.compactMap { reading in
            violation(of: reading).map { "reader \(reading.number) \($0)" }
        }
        for node in simulation.nodes {
            violations += try await self.violations(of: node).map { "node \(node.number) \($0)" }
        }
        let budget = UpstreamBudget(scenario, decisions: simulation.nodes.map(\.decisions.summary))
        violations += budget.violations(facts)
        if facts.openResponses > 0 { violations.append("\(facts.openResponses) responses are still open") }
        if simulation.world.time.timerCount > 0 { violations.append("tasks are still running") }
        if !hasLiar, let node = facts.blamed.min() {
            violations.append("node \(node) was blamed for bad data")
        }
        return violations
    }

    private var hasLiar: Bool { scenario.has(.corruption, .forgery) }

    // MARK: readers

    private func violation(of reading: Reading) -> String? {
        let progress = reading.progress.withLock { $0 }
        let versions = scenario.bodies[reading.reader.body].versions
        let matching = versions.filter { $0.contains(progress.bytes, at: progress.range?.lowerBound ?? 0) }
        switch progress.outcome {
        case nil: return "has not ended within \(Int(Simulation.readerLimit)) s"
        case .complete where reading.reader.manner == .replicates: return nil
        case .complete:
            // Only a whole body can be verified against its digest.
            let isPart = progress.bytes.count < versions[0].size && progress.range != nil
            if matching.isEmpty, isPart, scenario.has(.forgery) { return nil }
            let isRight = matching.contains {
                progress.bytes.count == progress.range?.count ?? $0.bytes.count
            }
            return isRight ? nil : "got a complete response with \(progress.bytes.count) wrong bytes"
        case _ where matching.isEmpty && !hasLiar: return "got bytes that belong to no single version"
        case .left: return nil
        case .failed(let failure):
            return isExplained(failure, for: reading.reader) ? nil : "failed without a reason: \(failure)"
        }
    }

    private func isExplained(_ failure: FetchFailure, for reader: Scenario.Reader) -> Bool {
        let body = scenario.bodies[reader.body]
        let lacksSpace = scenario.has(.smallStore, .fullDisk, at: reader.node)
        if scenario.has(.unreadableDisk, at: reader.node) { return true }
        if scenario.isReplicaWithoutRoom(reader) { return true }
        if scenario.has(.death, at: reader.node), case .upstream = failure { return true }
        switch failure {
        case .mismatch: return hasLiar
        case .bytesDiffer:
            let mayDiffer = !body.isDigestNamed && (scenario.has(.change) || hasLiar)
            return mayDiffer || lacksSpace && !canResumeUnstored(body) && isInterrupted
        case .upstream, .holdersBusy:
            guard scenario.workingHolders(of: body, in: scenario.nodes[reader.node].zone).isEmpty else {
                return scenario.has(.outage, .serverErrors, .cuts) && mayHaveLeftHolders(reader)
            }
            return scenario.has(.outage, .serverErrors) || scenario.has(.cuts) && !scenario.canResume(body)
        case .notCached, .store, .cancelled, .tooManyFiles, .unvouched: return false
        }
    }

    /// Whether a sender may stop in the middle of a body.
    private var isInterrupted: Bool {
        scenario.has(.outage, .cuts, .stall, .death, .pause, .busy, .slowAnswers, .corruption, .fullDisk)
    }

    /// Bytes that were only passed on cannot be compared with a response that starts again at the beginning.
    private func canResumeUnstored(_ body: Body) -> Bool {
        body.isDigestNamed && scenario.server.acceptsRanges
    }

    /// Peers cannot continue a body without a digest that a server has begun.
    private func mayHaveLeftHolders(_ reader: Scenario.Reader) -> Bool {
        let decisions = simulation.nodes[reader.node].decisions.summary
        let hasLeft = decisions.hasLeftSlowPeers || decisions.hasLeftBusyPeers
        return hasLeft && !scenario.bodies[reader.body].isDigestNamed
    }

    // MARK: nodes

    private func violations(of node: SimulatedNode) async throws -> [String] {
        var violations = node.decisions.summary.unexpected.map { "did not expect the event \($0)" }
        violations += node.coordinator.inFlight.map { "still downloads \($0) although its readers have gone" }
        for body in scenario.bodies {
            guard let stored = try await node.store.reference(body.name) else { continue }
            if !body.versions.contains(where: { $0.digest == stored.digest }) {
                violations.append("has stored wrong bytes as \(body.name)")
            }
        }
        return violations
    }
}
