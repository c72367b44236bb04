import ClientProxy
import Glibc
import NodeConfig
import Support
import Upstream

/// The units that serve a machine's clients, and their settings (Sources/Node/client-nodes.md).
struct ProxySetup {
    static let socket = "edgenode-proxy.socket"
    static let service = "edgenode-proxy.service"
    static let watcher = "edgenode-clients.path"

    let machine: Machine
    let moduleFallback: ModuleFallback?

    /// Call this before the clients' own settings are planned. Blocks.
    func add(to plan: inout ClientPlan) {
        ScriptRelay.addReplacement(on: machine, to: &plan)
        guard let owner = machine.clients.first else { return }
        guard machine.mirror == Machine.socketMirror else { return noteMissingProxy(in: &plan) }
        var settings = ProxySettings(node: machine.facts.nodeAddress?.hostAndPort ?? "", nodeUser: nodeUser)
        settings.go = moduleFallback
        if settings.node.isEmpty {
            plan.refuse(
                owner,
                "the node serves no plain HTTP on a fixed port of 127.0.0.1; check node.listen and tls.allow_http"
            )
        }
        if let docker = machine.docker, machine.clients.contains(.docker) {
            do throws(SettingsError) { try addDocker(docker, settings: &settings, to: &plan) } catch {
                plan.refuse(.docker, "\(error)")
            }
        }
        // This file comes after the certificates, so that no registry is tunneled before dockerd trusts the node for it.
        let text = String(decoding: (try? JSONCoding.encode(settings)) ?? [], as: UTF8.self)
        plan.edit(ProxySettings.path, .whole(text + "\n"), for: owner)
        addUnits(to: &plan)
        HostsServiceSetup(machine: machine).addCommands(for: settings, to: &plan)
    }

    private var nodeUser: uid_t {
        var status = stat()
        return stat(machine.dataDirectory, &status) == 0 ? status.st_uid : geteuid()
    }

    private func noteMissingProxy(in plan: inout ClientPlan) {
        guard let docker = machine.docker, !docker.usesHostsFiles else { return }
        let reason =
            machine.root.isLive
            ? "dockerd gets its proxy only with systemd and the package's units"
            : "dockerd gets its proxy only when you run `edgenode clients configure` on the running machine"
        plan.notes.append("docker pulls only Docker Hub's images from the node, because \(reason)")
    }

    private func addDocker(_ docker: DockerDaemon, settings: inout ProxySettings, to plan: inout ClientPlan)
        throws(SettingsError)
    {
        // The machine's CA must be made on the machine.
        guard machine.root.isLive else { return noteMissingProxy(in: &plan) }
        var proxy = try DockerProxySetup(docker, on: machine)
        try proxy.add(to: &plan)
        settings.tunnels = proxy.tunnels.map(\.text).filter { proxy.restart?.tunnels.contains($0) != true }
        settings.restart = proxy.restart
        settings.insecureNetworks = proxy.insecureNetworks
        HostsServiceSetup(machine: machine).addNames(for: docker, tunnels: proxy.tunnels, to: &settings)
        // Unlike the plan's files, this one is private and stays out of the records and of a dry run's output.
        let secrets = Array(ServiceEnvironment.file(with: proxy.secrets.environment).utf8)
        guard secrets != (try machine.root.read(ProxySecrets.path)) else { return }
        plan.commands.append(
            PlannedCommand("write \(ProxySecrets.path)", .beforeFiles) { machine in
                if mkdir(ProxySettings.directory, 0o755) == 0 { chmod(ProxySettings.directory, 0o755) }
                try AtomicFile.write(secrets, to: ProxySecrets.path)
                try machine.systemctl("try-restart", Self.service)
            })
    }

    private func addUnits(to plan: inout ClientPlan) {
        if !isInUse(Self.socket) {
            plan.commands.append(
                PlannedCommand("enable \(Self.socket)", .beforeFiles, perform: Self.startSocket))
        }
        let unitFiles = [DockerProxySetup.dropIn, WatcherSetup.dropIn]
        plan.commands.append(
            PlannedCommand("reload systemd's units", .afterFiles, ifChanged: unitFiles) { machine in
                try machine.systemctl("daemon-reload")
                try machine.systemctl("try-restart", Self.watcher)
            })
        if !isInUse(Self.watcher) {
            plan.commands.append(
                PlannedCommand("enable \(Self.watcher)", .afterFiles) {
                    try $0.systemctl("enable", "--now", Self.watcher)
                })
        }
    }

    private func isInUse(_ unit: String) -> Bool {
        machine.fileState(ofUnit: unit) == "enabled" && machine.isActive(unit)
    }

    private static func startSocket(on machine: Machine) throws {
        try ScriptRelay.replaceTemporary(on: machine) {
            guard (try? machine.systemctl("start", socket)) != nil else {
                throw CommandFailure(
                    .unavailable,
                    "it does not start; if another program uses port 4898 or 4899, stop that (see: ss -ltnp; "
                        + "systemctl status \(socket))")
            }
        }
        try machine.systemctl("enable", socket)
    }
}
