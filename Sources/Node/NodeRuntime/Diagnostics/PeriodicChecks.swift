import FoundationEssentials
import Logging
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeHealth
import NodeLogging
import Problems
import Support
import Synchronization

/// Runs the doctor's cheap checks in a node, and raises the problems of the findings that last
/// (docs/reference/monitoring.md#deadlines). It has no timer, and runs when the node's problems are read.
package final class PeriodicChecks: Sendable {
    package typealias Active = @Sendable () -> (configuration: NodeConfiguration, secrets: NodeSecrets)?

    private struct State {
        /// In seconds since 1970.
        var lastRun: Int64
        var isOutdated = false
        /// By the subject of their check.
        var failing: [String: [Problem]] = [:]
        var deadlines = Deadlines<String>()
        /// When the set of failing checks last changed, or the node last reloaded.
        var lastChange = ContinuousClock.now

        /// In seconds. While a check fails, it grows from a second to a minute within half an hour.
        var pause: Int64 {
            guard !failing.isEmpty else { return PeriodicChecks.interval }
            let age = (ContinuousClock.now - lastChange).components.seconds
            return min(max(1, age / 30), 60)
        }

        mutating func record(_ found: [String: [Problem]]) {
            if Set(found.keys) != Set(failing.keys) { lastChange = .now }
            failing = found
        }
    }

    /// The seconds between runs while no check fails.
    private static let interval: Int64 = 300
    /// The store evicts within a minute, and an operator may be editing a file.
    private static let deadline = Duration.seconds(600)
    /// Outlasts the reboot of a peer.
    private static let peerDeadline = Duration.seconds(900)

    private static var now: Int64 { Int64(Date().timeIntervalSince1970) }

    /// The start has just loaded the files, so the first run is not due yet.
    private let state = Mutex(State(lastRun: PeriodicChecks.now))
    private let peerDeadlines = Mutex(Deadlines<String>())
    private let running = AsyncMutex()

    /// - Parameters:
    ///   - file: the main configuration file.
    ///   - active: returns nil after the node has stopped.
    package func watch(file: String?, cluster: ClusterRuntime?, active: @escaping Active, logger: Logger) {
        logger.problems.watch(.node("machine")) { [weak self] in
            await self?.machineProblems(file: file, active: active) ?? []
        }
        logger.problems.watch(.node("peers")) { [weak self, weak cluster] in
            self?.lasting(active().flatMap { cluster?.isolation($0.configuration) }) ?? []
        }
    }

    /// Makes the next read of the problems repeat the checks.
    func markOutdated() { state.withLock { $0.isOutdated = true } }

    func resetBackoff() { state.withLock { $0.lastChange = .now } }

    private func lasting(_ isolation: Problem?) -> [Problem] {
        let conditions = isolation == nil ? [:] : ["isolation": Self.peerDeadline]
        let overdue = peerDeadlines.withLock { $0.overdue(conditions, at: Self.now) }
        return overdue.isEmpty ? [] : [isolation].compactMap(\.self)
    }

    private func machineProblems(file: String?, active: Active) async -> [Problem] {
        await running.locked {
            let now = Self.now
            let isDue = state.withLock { state in
                guard state.isOutdated || abs(now - state.lastRun) >= state.pause else { return false }
                state.isOutdated = false
                state.lastRun = now
                return true
            }
            if isDue, let active = active() {
                let failing = try? await DataDirectory.threads.get().run {
                    Self.failing(file: file, active.configuration, active.secrets)
                }
                if let failing { state.withLock { $0.record(failing) } } else { markOutdated() }
            }
            return state.withLock { state in
                let conditions = state.failing.mapValues { _ in Self.deadline }
                let overdue = state.deadlines.overdue(conditions, at: now)
                return state.failing.filter { overdue.contains($0.key) }.flatMap(\.value)
            }
        }
    }

    /// Blocks.
    private static func failing(file: String?, _ configuration: NodeConfiguration, _ secrets: NodeSecrets)
        -> [String: [Problem]]
    {
        let findings =
            MachineChecks(configuration: configuration).all().findings
            + [ConfigurationChecks.compare(file, with: configuration).finding]
        var failing: [String: [Problem]] = [:]
        for finding in findings {
            guard let problem = finding.raisedProblem else { continue }
            // The head office gets the facts, and an error may quote a file.
            let redactor = SecretRedactor(secrets: secrets.values(for: configuration))
            failing[finding.subject, default: []].append(
                Problem(
                    code: problem.code, severity: problem.severity, subject: problem.subject,
                    facts: problem.facts.mapValues(redactor.redact)))
        }
        return failing
    }
}
