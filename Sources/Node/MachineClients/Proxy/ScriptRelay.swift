import ClientConfig
import ClientProxy
import FoundationEssentials
import Glibc
import Support

/// The client script's relay. The package replaces it, and borrows it for a dockerd that outlives the package's sockets.
/// All methods block.
enum ScriptRelay {
    private static let records = "/var/lib/edgenode-client"
    private static let nodesFile = "/etc/edgenode-relay/nodes"
    /// The script's uninstaller uses the same names, so each setup can end the relay that the other has left.
    private static let runtimeDirectory = "/run/edgenode-client"
    private static let socket = "edgenode-relay-proxy.socket"
    private static let service = "edgenode-relay-proxy@.service"
    private static let cleanup = "edgenode-relay-cleanup.service"
    private static let unitDirectory = "/run/systemd/system"
    private static let runtimeFiles = [
        runtimeDirectory, "\(unitDirectory)/\(socket)", "\(unitDirectory)/\(service)",
    ]

    /// Removes the script's settings before the package's are planned.
    static func addReplacement(on machine: Machine, to plan: inout ClientPlan) {
        guard machine.task == .configure, machine.root.exists(records) else { return }
        let summary =
            "undo the client script's settings, with its relay, timer and CAs (see \(records)/clients)"
        plan.commands.append(PlannedCommand(summary, .replacement, perform: uninstall))
    }

    /// The program's own uninstaller also undoes the scripts of earlier releases, which saved none.
    private static func uninstall(on machine: Machine) throws {
        if let nodes = try machine.root.read(nodesFile) {
            try writePublic(nodes, to: ProxySettings.relayNodesPath)
        }
        let script = SetupRecords.directory + "/uninstall.sh"
        try AtomicFile.write(ClientScript(uninstalling: []).text.utf8, to: script)
        defer { unlink(script) }
        var environment = ProcessInfo.processInfo.environment
        environment["PATH"] = machine.searchPath
        environment["EDGENODE_KEEP_DOCKERD"] = machine.hasProxySocket ? "1" : nil
        try machine.run(["sh", script], environment: environment, within: .seconds(300))
    }

    /// Frees dockerd's port for `body` if a temporary relay holds it, and keeps that relay if `body` fails.
    static func replaceTemporary(on machine: Machine, with body: () throws -> Void) throws {
        guard machine.root.exists("\(unitDirectory)/\(socket)") else { return try body() }
        _ = try? machine.systemctl("stop", socket)
        do { try body() } catch {
            _ = try? machine.systemctl("start", socket)
            throw error
        }
        _ = try? machine.systemctl("stop", cleanup)
        for path in runtimeFiles { try? FileManager.default.removeItem(atPath: path) }
        try machine.systemctl("daemon-reload")
    }

    /// Replaces the package's sockets, which `stop` closes, with a relay in /run that needs no file of the package. It removes
    /// itself when dockerd's process ends.
    static func startTemporary(on machine: Machine, until dockerd: pid_t?, after stop: () throws -> Void)
        throws
    {
        guard let bash = machine.program("bash") else {
            throw CommandFailure(.unavailable, "bash is not installed")
        }
        mkdir(runtimeDirectory, 0o755)
        chmod(runtimeDirectory, 0o755)
        try writePublic(MirrorSettings.relayProgram.utf8, to: runtimeDirectory + "/relay.sh")
        try AtomicFile.write(
            try machine.root.read(ProxySecrets.path) ?? [], to: runtimeDirectory + "/earlier-proxy")
        try writePublic(socketUnit.utf8, to: "\(unitDirectory)/\(socket)")
        try writePublic(serviceUnit(bash: bash).utf8, to: "\(unitDirectory)/\(service)")
        try machine.systemctl("daemon-reload")
        try stop()
        try machine.systemctl("start", socket)
        guard let dockerd else { return }
        let steps = [
            "tail --pid=\(dockerd) -f /dev/null", "[ -d \(runtimeDirectory) ]",
            "systemctl stop \(socket) 'edgenode-relay-proxy@*'",
            "rm -rf \(runtimeFiles.joined(separator: " "))",
            "systemctl daemon-reload",
        ]
        _ = try? machine.systemctl("stop", cleanup)
        try machine.run(
            [
                "systemd-run", "--collect", "--unit=\(cleanup)",
                "--description=Remove edgenode's relay when dockerd ends",
                "/bin/sh", "-c", steps.joined(separator: " && "),
            ], within: .seconds(60))
    }

    private static let socketUnit = """
        [Unit]
        Description=edgenode relay for dockerd, until it restarts
        [Socket]
        ListenStream=127.0.0.1:4899
        Accept=yes
        NoDelay=yes
        MaxConnections=1024
        TriggerLimitIntervalSec=0

        """

    private static func serviceUnit(bash: String) -> String {
        """
        [Unit]
        Description=edgenode relay connection of dockerd
        CollectMode=inactive-or-failed
        [Service]
        ExecStart=\(bash) \(runtimeDirectory)/relay.sh proxy
        EnvironmentFile=-\(runtimeDirectory)/earlier-proxy
        StandardInput=socket
        StandardError=journal
        LogLevelMax=notice
        DynamicUser=yes
        User=edgenode-relay

        """
    }

    private static func writePublic(_ bytes: some Collection<UInt8>, to path: String) throws {
        try AtomicFile.write(bytes, to: path)
        chmod(path, 0o644)
    }
}

extension Machine {
    @discardableResult
    func systemctl(_ words: String...) throws(CommandFailure) -> String {
        try run(["systemctl"] + words, within: .seconds(120))
    }
}
