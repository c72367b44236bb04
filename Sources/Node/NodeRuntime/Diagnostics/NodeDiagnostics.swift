import Logging
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeLogging
import OperatorAPI
import Problems
import Support
import Synchronization
import Upstream

/// Runs the doctor's checks in the node and reads its log, for `edgenode doctor` and for the head office.
package final class NodeDiagnostics: Sendable {
    package struct Source: Sendable {
        package let log: RecentLog
        package let problems: ProblemRegistry
        /// The main configuration file.
        package let file: String?
        /// Returns nil after the node has stopped.
        package let active: PeriodicChecks.Active
        package let added: Doctor.AddedChecks
    }

    private let periodic = PeriodicChecks()
    private let source = Mutex<Source?>(nil)
    private let runFile = Mutex<RunFile?>(nil)
    /// The checks read the whole index and probe every peer, so only one run takes place at a time.
    private let checking = AsyncMutex()

    package func connect(_ source: Source, cluster: ClusterRuntime?, logger: Logger) {
        self.source.withLock { $0 = source }
        periodic.watch(file: source.file, cluster: cluster, active: source.active, logger: logger)
    }

    package func connect(_ runFile: RunFile) { self.runFile.withLock { $0 = runFile } }

    /// A reload may follow the fix of a failing check.
    func noteReload() { periodic.resetBackoff() }

    var adminHandler: OperatorHandler {
        AdminProtocol.doctor.handler { request, _ in try await self.doctor(offline: request.offline) }
    }

    /// Nil until the node has started.
    package var connected: Source? { source.withLock { $0 } }
    package var adminToken: String? { runFile.withLock { $0?.token } }

    /// Returns nil unless the node is serving.
    package func doctor(offline: Bool) async throws -> AdminProtocol.DoctorReply? {
        guard let source = source.withLock({ $0 }), let runFile = runFile.withLock({ $0 }),
            let active = source.active()
        else { return nil }
        // The node's problems must be as recent as the findings.
        periodic.markOutdated()
        let (saved, first) = try await DataDirectory.threads.get().run {
            ConfigurationChecks.compare(source.file, with: active.configuration)
        }
        let doctor = Doctor(
            configuration: active.configuration, saved: saved, file: source.file, running: .success(runFile),
            added: source.added)
        let findings = try await checking.locked { try await doctor.findings(after: first, offline: offline) }
        return AdminProtocol.DoctorReply(
            findings: findings, proxies: active.secrets.proxies.map { "\($0.origin)" })
    }
}
