import NodeConfig
import NodeEnvironment
import Support

/// The result of making the node run with the configuration on disk.
struct SetupActivation {
    /// Whether the node was started, restarted or has applied new settings.
    private(set) var changed = false
    /// False if the operator must still start or restart the node, because systemd does not manage it.
    private(set) var isCurrent = false

    /// Reloads a running node, and restarts the service only if a setting needs that.
    /// - Parameter restarts: whether a restart is needed in any case.
    init(_ configuration: NodeConfiguration, file: String?, restarts: Bool = false) async throws {
        let data = DataDirectory(configuration.node.dataDirectory)
        if !restarts, data.isInUse, let running = try configuration.nodeIfRunning() {
            let report = try await running.reload()
            changed = !report.taken.isEmpty
            isCurrent = report.needRestart.isEmpty
        }
        guard SystemService.manages(file), !isCurrent || !SystemService.isEnabled else { return }
        _ = try SystemService.start(for: file, restarts: !isCurrent)
        changed = true
        isCurrent = true
    }

    /// The same for a node that may just have joined a cluster. If it is running, it restarts within its process.
    static func ofMember(_ configuration: NodeConfiguration, file: String?) async throws -> SetupActivation {
        var restarts = false
        if DataDirectory(configuration.node.dataDirectory).isInUse {
            restarts = try await !PeriodicTask.poll(every: .milliseconds(200), within: .seconds(45)) {
                (try? await configuration.nodeIfRunning()?.cluster()) != nil
            }
        }
        return try await SetupActivation(configuration, file: file, restarts: restarts)
    }
}
