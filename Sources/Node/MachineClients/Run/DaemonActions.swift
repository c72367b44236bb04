import Glibc
import Problems
import Support

/// The reloads and restarts that make running daemons use changed files. None of them stops a container unless the user
/// has allowed it.
struct DaemonActions {
    private(set) var commands: [PlannedCommand] = []
    private(set) var notes: [String] = []
    /// The restarts that are left to the user.
    private(set) var pending: [SetupResult.Entry] = []
    /// The restarts that do not fail the command, because the clients' ordinary pulls do not need them.
    private(set) var warnings: [SetupResult.Entry] = []
    /// The clients that cannot be checked before such a restart.
    private(set) var waiting: [MachineClient] = []

    /// The daemons that go past the node although a test pull may succeed.
    private(set) var gaps: [ClientGap] = []
    private(set) var unchecked: [String] = []
    /// Nil if they have not been listed.
    private(set) var processes: [ProcessListing.Process]?

    /// Notes the daemons that are outdated in the machine's records. Blocks.
    init(_ plan: ClientPlan, _ changes: FileChanges, on machine: Machine, restartsDocker: Bool) {
        let changed = Set(changes.changes.map(\.client))
        let hasOutdated = machine.records.outdatedDaemons != nil || machine.records.outdatedBuilder != nil
        if machine.root.isLive, machine.task == .configure || !changed.isEmpty || hasOutdated {
            addProcesses(changes, on: machine)
        }
        if let docker = machine.docker, docker.isRunning {
            addDocker(docker, plan, changes, on: machine, restartsDocker: restartsDocker)
        }
        if machine.task != .restore, let stamp = machine.records.outdatedContainerd,
            stamp == machine.root.stamp(of: MachineClient.containerdSocket)
        {
            addContainerd(on: machine, stamp: stamp)
        }
        if changed.contains(.podman), machine.isActive("crio.service") {
            commands.append(
                PlannedCommand("reload CRI-O", .afterFiles, running: ["systemctl", "reload", "crio.service"]))
        }
        for client in [MachineClient.buildkit, .k3s, .rke2] where changed.contains(client) {
            guard machine.task == .restore || !gaps.contains(where: { $0.client == client }) else { continue }
            notes.append("\(client.rawValue) reads its new settings when you restart it")
        }
    }

    private mutating func addProcesses(_ changes: FileChanges, on machine: Machine) {
        let listing = ProcessListing(
            names: OutdatedDaemons.clients.keys.sorted() + DockerBuilder.programs,
            variables: VariableOverrides.serviceNames)
        switch machine.users.run(listing, as: Account(name: "root", user: 0, group: 0, home: "/proc")) {
        case .success(let found): processes = found
        case .failure(let error): return unchecked.append("the running daemons, because \(error)")
        }
        let daemons = OutdatedDaemons(among: processes ?? [], changes, on: machine)
        commands += daemons.commands
        guard machine.task != .restore else {
            notes += daemons.pending.map {
                "restart \($0.problem.subject), which still has edgenode's settings"
            }
            return
        }
        gaps += daemons.gaps
        warnings = daemons.pending
    }

    /// Returns whether dockerd's builder may keep pulling the repositories that it has used without the node.
    private func isOutdated(_ builder: DockerBuilder, _ changes: FileChanges, on machine: Machine) -> Bool {
        let stamp = machine.root.stamp(of: DockerDaemon.pidFile)
        let hasNewHosts = changes.changes.contains {
            $0.client == .docker && $0.path.hasSuffix("/hosts.toml")
        }
        let isOutdated = (hasNewHosts || machine.records.outdatedBuilder == stamp) && builder.remembersHosts
        machine.records.outdatedBuilder = isOutdated ? stamp : nil
        return isOutdated
    }

    private mutating func addDocker(
        _ docker: DockerDaemon, _ plan: ClientPlan, _ changes: FileChanges, on machine: Machine,
        restartsDocker: Bool
    ) {
        let builder = DockerBuilder(docker, among: processes, on: machine)
        let hasOutdatedBuilder = isOutdated(builder, changes, on: machine)
        if machine.task == .configure { gaps += builder.containerGaps }
        if machine.task == .restore, hasOutdatedBuilder {
            notes.append("restart dockerd, whose builder still has edgenode's settings")
        }
        let needsRestart = (plan.needsDockerRestart || hasOutdatedBuilder) && machine.task != .restore
        let mayRestart = restartsDocker || docker.info?.survivesRestart == true && !builder.isBusy
        if needsRestart, machine.task == .configure, machine.hasSystemd, mayRestart {
            commands.append(
                PlannedCommand(
                    "restart dockerd", .afterFiles, running: ["systemctl", "restart", "docker.service"]))
            return
        }
        if needsRestart, plan.needsDockerRestart {
            let problem = Problem(.localRestartPending, subject: "docker")
            pending.append(
                .init(
                    problem, until: DockerDaemon.pidFile, stamp: machine.root.stamp(of: DockerDaemon.pidFile))
            )
            waiting.append(.docker)
        } else if needsRestart {
            addBuilderWarning(on: machine)
        }
        // An interrupted run may have written the file without the reload.
        guard Self.lacksMirror(of: plan, on: machine) || changes.includes(anyOf: [DockerDaemon.settingsPath])
        else { return }
        commands.append(
            PlannedCommand("reload dockerd", .afterFiles) { machine in
                try DockerReload(machine: machine, docker: docker).perform()
            })
    }

    /// Only builds are affected, so docker's pulls are checked as usual.
    private mutating func addBuilderWarning(on machine: Machine) {
        let name = "dockerd's builder"
        let reason =
            "it remembers the servers of the repositories that it has used; when builds and containers may stop, "
            + "run: sudo systemctl restart docker"
        gaps.append(ClientGap(client: .buildkit, text: "\(name), because \(reason)"))
        warnings.append(
            .init(
                Problem(.localDaemonOutdated, subject: name, ["reason": reason]), until: DockerDaemon.pidFile,
                stamp: machine.root.stamp(of: DockerDaemon.pidFile)))
    }

    /// Whether the running dockerd has not read the mirror that the plan puts into its settings.
    static func lacksMirror(of plan: ClientPlan, on machine: Machine) -> Bool {
        let mirror = "\(machine.mirror)"
        let edit = FileEdit.jsonItem(path: ["registry-mirrors"], item: mirror)
        guard let info = machine.docker?.info, plan.files.contains(where: { $0.edits.contains(edit) }) else {
            return false
        }
        return !info.mirrors.contains { $0.hasPrefix(mirror) }
    }

    private mutating func addContainerd(on machine: Machine, stamp: String) {
        // Containers outlive containerd only with this KillMode, and some units of docker restart together with it.
        let killMode = try? machine.run(["systemctl", "show", "--property=KillMode", "containerd.service"])
        let isSafe = killMode == "KillMode=process\n" && machine.docker?.isRunning != true
        if machine.task == .configure, isSafe, machine.isActive("containerd.service") {
            commands.append(
                PlannedCommand(
                    "restart containerd", .afterFiles,
                    running: ["systemctl", "restart", "containerd.service"]))
        } else {
            pending.append(
                .init(
                    Problem(.localRestartPending, subject: "containerd"),
                    until: MachineClient.containerdSocket,
                    stamp: stamp))
            waiting.append(.containerd)
        }
    }
}
