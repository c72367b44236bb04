import Glibc
import Problems
import Support

/// The running daemons that read their files only when they start, other than dockerd and containerd. One is reloaded if
/// it can be, and otherwise named until it has restarted.
struct OutdatedDaemons {
    /// By the name of the process.
    static let clients: [String: MachineClient] = [
        "podman": .podman, "buildkitd": .buildkit, "k3s": .k3s, "k3s-server": .k3s, "k3s-agent": .k3s,
        "rke2": .rke2,
    ]

    private(set) var commands: [PlannedCommand] = []
    private(set) var gaps: [ClientGap] = []
    private(set) var pending: [SetupResult.Entry] = []

    /// Notes the outdated daemons in the machine's records.
    init(among processes: [ProcessListing.Process], _ changes: FileChanges, on machine: Machine) {
        var outdated: [String] = []
        let daemons = processes.filter(Self.isDaemon)
        for process in daemons
        where !daemons.contains(where: { $0.id == process.parent && $0.name == process.name }) {
            guard let client = Self.clients[process.name] else { continue }
            let name = Self.name(of: process, client, on: machine)
            if let reason = Self.otherSettings(of: process), machine.clients.contains(client) {
                gaps.append(ClientGap(client: client, text: "\(name), because \(reason)"))
                continue
            }
            let hasChanged = changes.changes.contains {
                $0.client == client && ($0.account?.user ?? process.user) == process.user
            }
            guard hasChanged || machine.records.outdatedDaemons?.contains(process.identity) == true else {
                continue
            }
            outdated.append(process.identity)
            if Self.reloadsOnSignal(process, on: machine) {
                commands.append(
                    PlannedCommand("reload \(name)", .afterFiles) { try Self.reload(process, on: $0) })
                continue
            }
            let reason = "it has not read its new settings; \(Self.restart(of: process, on: machine))"
            gaps.append(ClientGap(client: client, text: "\(name), because \(reason)"))
            pending.append(
                .init(Problem(.localDaemonOutdated, subject: name, ["reason": reason]), process: process.id))
        }
        machine.records.outdatedDaemons = outdated.isEmpty ? nil : outdated
    }

    private static func isDaemon(_ process: ProcessListing.Process) -> Bool {
        switch clients[process.name] {
        case .podman: process.arguments.contains(["system", "service"])
        case .buildkit: true
        // These programs are also kubectl and ctr, and may replace their command line.
        case .k3s, .rke2:
            process.name.contains("-") || process.arguments.contains { $0 == "server" || $0 == "agent" }
        default: false
        }
    }

    private static func name(of process: ProcessListing.Process, _ client: MachineClient, on machine: Machine)
        -> String
    {
        let program =
            client == .podman ? "podman's API service" : client == .buildkit ? "buildkitd" : client.rawValue
        let user = machine.accounts.first { $0.user == process.user }?.name ?? "\(process.user)"
        return process.user == 0 ? program : "\(program) of the user \(user)"
    }

    private static func restart(of process: ProcessListing.Process, on machine: Machine) -> String {
        // systemd also becomes the parent of a process that another service, such as cron, has left behind.
        let query = ["systemctl", "show", "--value", "--property=MainPID", "--"]
        guard let name = process.unit,
            process.isUserUnit || (try? machine.run(query + [name])) == "\(process.id)\n"
        else { return "restart the process \(process.id)" }
        let unit = ShellText.argument(SettingsError.printable(name))
        return process.isUserUnit
            ? "as that user, run: systemctl --user restart \(unit)" : "run: sudo systemctl restart \(unit)"
    }

    /// Returns why a buildkitd never reads the file that edgenode writes.
    private static func otherSettings(of process: ProcessListing.Process) -> String? {
        let words = process.arguments.flatMap { $0.split(separator: "=", maxSplits: 1) }
        guard process.name == "buildkitd",
            let path = words.drop(while: { $0 != "--config" }).dropFirst().first,
            path != BuildKitSetup.path
        else { return nil }
        let file = SettingsError.printable(String(path))
        return "it reads \(file); copy edgenode's lines from \(BuildKitSetup.path) there, and restart it"
    }

    /// The signal ends a service that has no reload, so it is sent only to the releases that are known to have one. A
    /// user's service may be several processes, of which not all handle it.
    private static func reloadsOnSignal(_ process: ProcessListing.Process, on machine: Machine) -> Bool {
        guard process.name == "podman", process.user == 0, let program = machine.program("podman"),
            ProcessListing.isSameFile("/proc/\(process.id)/exe", program),
            let version = try? machine.run([program, "--version"])
        else { return false }
        return ["3", "4"].contains(version.split { !$0.isNumber }.first)
    }

    private static func reload(_ process: ProcessListing.Process, on machine: Machine) throws(CommandFailure)
    {
        if ProcessListing.identity(of: process.id) == process.identity, kill(process.id, SIGHUP) != 0 {
            throw CommandFailure(.unavailable, ErrorMessage.system(errno))
        }
        let others = machine.records.outdatedDaemons?.filter { $0 != process.identity } ?? []
        machine.records.outdatedDaemons = others.isEmpty ? nil : others
    }
}
