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
    /// The clients that cannot be checked before such a restart.
    private(set) var waiting: [MachineClient] = []

    init(_ plan: ClientPlan, _ changes: FileChanges, on machine: Machine, restartsDocker: Bool) {
        let changed = Set(changes.changes.map(\.client))
        if let docker = machine.docker, docker.isRunning {
            addDocker(docker, plan, changes, on: machine, restartsDocker: restartsDocker)
        }
        if machine.task != .restore, let stamp = machine.records.outdatedContainerd,
            stamp == machine.root.stamp(of: ContainerdSetup.socket)
        {
            addContainerd(on: machine, stamp: stamp)
        }
        if changed.contains(.podman), machine.isActive("crio.service") {
            commands.append(
                PlannedCommand("reload CRI-O", .afterFiles, running: ["systemctl", "reload", "crio.service"]))
        }
        for client in [MachineClient.buildkit, .k3s, .rke2] where changed.contains(client) {
            notes.append("\(client.rawValue) reads its new settings when you restart it")
        }
    }

    private mutating func addDocker(
        _ docker: DockerDaemon, _ plan: ClientPlan, _ changes: FileChanges, on machine: Machine,
        restartsDocker: Bool
    ) {
        let needsRestart = plan.needsDockerRestart && machine.task != .restore
        let mayRestart = restartsDocker || docker.info?.survivesRestart == true
        if needsRestart, machine.task == .configure, machine.hasSystemd, mayRestart {
            commands.append(
                PlannedCommand(
                    "restart dockerd", .afterFiles, running: ["systemctl", "restart", "docker.service"]))
            return
        }
        if needsRestart {
            let problem = Problem(.localRestartPending, subject: "docker")
            pending.append(
                .init(
                    problem, until: DockerDaemon.pidFile, stamp: machine.root.stamp(of: DockerDaemon.pidFile))
            )
            waiting.append(.docker)
        }
        // An interrupted run may have written the file without the reload.
        guard Self.lacksMirror(of: plan, on: machine) || changes.includes(anyOf: [DockerDaemon.settingsPath])
        else { return }
        commands.append(
            PlannedCommand("reload dockerd", .afterFiles) { machine in
                try DockerReload(machine: machine, docker: docker).perform()
            })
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
                    Problem(.localRestartPending, subject: "containerd"), until: ContainerdSetup.socket,
                    stamp: stamp))
            waiting.append(.containerd)
        }
    }
}
