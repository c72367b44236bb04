import AutoTLS
import ClientProxy
import FoundationEssentials
import Glibc
import Support

/// Turns off the units that serve a machine's clients, once the clients' files are restored.
struct ProxyRemoval {
    let machine: Machine

    /// Blocks.
    func add(to plan: inout ClientPlan) {
        HostsServiceSetup(machine: machine).addCleanup(to: &plan)
        let isSetUp = machine.root.exists(ProxySettings.directory) || machine.isActive(ProxySetup.socket)
        guard machine.hasSystemd, isSetUp else { return }
        let units = [ProxySetup.watcher, HostsServiceSetup.unit, ProxySetup.socket].joined(separator: ", ")
        let keepsPort = isUsedByDaemon
        plan.commands.append(
            PlannedCommand("disable \(units)", .afterFiles) { _ in try remove(keepsPort: keepsPort) })
        if keepsPort {
            plan.notes.append(
                "dockerd keeps its proxy until it restarts; until then, a relay in /run connects it to the registries"
            )
        }
    }

    private var isUsedByDaemon: Bool {
        guard let docker = machine.docker, docker.isRunning else { return false }
        guard let info = docker.info else { return machine.root.exists(DockerProxySetup.dropIn) }
        return info.httpsProxy == ProxySettings.dockerProxyURL
    }

    private func remove(keepsPort: Bool) throws {
        // A masked unit cannot be disabled.
        for unit in [ProxySetup.watcher, HostsServiceSetup.unit] {
            _ = try? machine.systemctl("disable", "--now", unit)
        }
        for path in [DockerProxySetup.environmentFile, DockerDaemon.settingsPath] {
            guard try machine.root.read(path)?.contains(ProxySettings.dockerProxyURL.utf8) == true else {
                continue
            }
            throw CommandFailure(
                .incomplete,
                "\(path) still has the proxy \(ProxySettings.dockerProxyURL); remove it, and run this again")
        }
        // This also makes systemd forget docker's drop-in, which would start the socket again.
        try machine.systemctl("disable", ProxySetup.socket)
        func stop() throws { try machine.systemctl("stop", ProxySetup.socket, ProxySetup.service) }
        if keepsPort {
            try ScriptRelay.startTemporary(on: machine, until: machine.docker?.process, after: stop)
        } else {
            try stop()
        }
        if !machine.dataDirectory.isEmpty { unlink(DockerProxySettings.path(in: machine.dataDirectory)) }
        for path in [ProxySettings.directory, ProxySettings.relayNodesPath, HostsState.directory] {
            try? FileManager.default.removeItem(atPath: path)
        }
    }
}
