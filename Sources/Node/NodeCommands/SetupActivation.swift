import Glibc
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeRuntime
import Support

/// The result of making the node run with the configuration on disk.
package struct SetupActivation {
    /// Whether the node was started, restarted or has applied new settings.
    package private(set) var changed = false
    /// False if the operator must still start or restart the node, because systemd does not manage it.
    package private(set) var isCurrent = false

    /// Reloads a running node, and restarts the service only if a setting needs that.
    /// - Parameter restarts: whether a restart is needed in any case.
    package init(_ configuration: NodeConfiguration, file: String?, restarts: Bool = false) async throws {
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

    /// The same for a node that may just have joined a cluster. If it is running, it restarts itself.
    /// - Parameter wasRunning: whether the data directory was in use before the command changed it. A node releases
    ///   the directory for a moment while it restarts itself.
    package static func ofMember(_ configuration: NodeConfiguration, file: String?, wasRunning: Bool)
        async throws
        -> SetupActivation
    {
        var restarts = false
        if wasRunning || DataDirectory(configuration.node.dataDirectory).isInUse {
            restarts = try await !PeriodicTask.poll(every: .milliseconds(200), within: .seconds(45)) {
                (try? await configuration.nodeIfRunning()?.cluster()) != nil
            }
        }
        return try await SetupActivation(configuration, file: file, restarts: restarts)
    }

    /// The same for `--start`, which also restarts a node that runs without systemd.
    static func joiningCluster(_ configuration: NodeConfiguration, file: String?, wasRunning: Bool)
        async throws -> SetupActivation
    {
        let data = DataDirectory(configuration.node.dataDirectory)
        guard wasRunning || data.isInUse else {
            return try await SetupActivation(configuration, file: file, restarts: true)
        }
        let (run, isMember) = try await waitForNode(in: data)
        // A node that was started without systemd holds the store, so the service could not start beside it.
        if SystemService.manages(file), SystemService.isActive {
            return try await SetupActivation(configuration, file: file, restarts: !isMember)
        }
        var activation = try await SetupActivation(configuration, file: nil, restarts: !isMember)
        if !activation.isCurrent, try await restart(run, in: data) {
            (activation.changed, activation.isCurrent) = (true, true)
        }
        return activation
    }

    /// The node may be starting, or restarting because its token file has appeared.
    static func waitForNode(in data: DataDirectory) async throws -> (run: RunFile, isMember: Bool) {
        var state: (run: RunFile, isMember: Bool)?
        _ = try await PeriodicTask.poll(every: .milliseconds(200), within: .seconds(30)) {
            guard let run = try RunFile.read(from: data.runFile) else { return false }
            do { state = (run, try await NodeClient(run, in: data).cluster() != nil) } catch is NodeClient
                .Unreachable
            {
                return false
            }
            return true
        }
        guard let state else { throw data.unreachableNode }
        return state
    }

    /// Asks a node to restart itself, and waits until it serves again.
    /// - Returns: false if the node ignores the request, as an earlier release does.
    package static func restart(_ previous: RunFile, in data: DataDirectory) async throws -> Bool {
        try PrivateFile.write([], to: data.restartRequest)
        defer { unlink(data.restartRequest) }
        let isAccepted = try await PeriodicTask.poll(every: .milliseconds(100), within: .seconds(15)) {
            access(data.restartRequest, F_OK) != 0
        }
        guard isAccepted else { return false }
        var isServing = false
        _ = try await PeriodicTask.poll(every: .milliseconds(100), within: .seconds(120)) {
            isServing = try RunFile.read(from: data.runFile).map { $0 != previous } ?? false
            return isServing || kill(previous.process, 0) != 0 && errno == ESRCH && !data.isInUse
        }
        guard isServing else {
            throw CommandFailure(
                .unavailable, "the settings are saved, but the node failed to restart; see its log")
        }
        return true
    }
}
