import NodeConfig
import Support

/// Plans the drop-in with the paths whose changes start `edgenode clients update`. Blocks.
///
/// For a missing path, systemd watches the directory above, and renews all watches when any file is created there. It then
/// loses the change of a watched file in that directory that is replaced through a temporary file, as by `sed -i`.
struct WatcherSetup {
    static let dropIn = "/etc/systemd/system/\(ProxySetup.watcher).d/paths.conf"
    private static let podmanPaths = ["policy.json", "registries.conf", "registries.conf.d", "registries.d"]
        .map {
            "/etc/containers/" + $0
        }
    /// These change so rarely that they can be watched in the place of a missing path below them.
    private static let clientDirectories = ["/etc/containerd", "/etc/containers", "/etc/docker"]

    let machine: Machine

    /// Call this after the clients' own settings are planned.
    func add(to plan: inout ClientPlan) {
        guard let owner = machine.clients.first, machine.mirror == Machine.socketMirror else { return }
        var paths = ["\(machine.dataDirectory)/\(SetupFacts.fileName)"]
        if machine.records.route == nil {
            paths += registryDirectories
        } else {
            let wanted = routeFiles(hasRoute: !plan.route.isEmpty) + registryDirectories
            // The empty path removes those of the package's unit.
            paths = [""] + paths + Set(wanted.compactMap { watchable($0, after: plan) }).sorted()
        }
        let lines = paths.map { "PathChanged=\($0.replacing("%", with: "%%"))\n" }
        let text = "# Written by `edgenode clients configure`.\n[Path]\n" + lines.joined()
        plan.edit(Self.dropIn, .whole(text), for: owner)
    }

    /// Returns the paths that the drop-in watches now.
    static func watchedPaths(in root: MachineRoot) -> [String] {
        let text = String(decoding: (try? root.read(dropIn)) ?? [], as: UTF8.self)
        return text.split(separator: "\n").filter { $0.hasPrefix("PathChanged=/") }
            .map { String($0.drop { $0 != "/" }).replacing("%%", with: "%") }
    }

    /// Returns the path to watch for a change of `path`, or nil if no client's directory exists above it.
    private func watchable(_ path: String, after plan: ClientPlan) -> String? {
        func exists(_ path: String) -> Bool {
            machine.root.exists(path) || plan.files.contains { ($0.path + "/").hasPrefix(path + "/") }
        }
        guard !exists(path), let directory = Self.clientDirectories.first(where: { path.hasPrefix($0 + "/") })
        else { return path }
        let parent = MachineRoot.directory(of: path)
        if parent != directory, exists(parent) { return path }
        if exists(directory) { return directory }
        // dockerd runs without its directory, and the first `daemon.json` must be noticed.
        return path == DockerDaemon.settingsPath ? path : nil
    }

    /// The node and each `hosts.toml` must learn at once of a CA that the user adds. systemd does not watch subdirectories.
    private var registryDirectories: [String] {
        var directories: [String] = []
        if machine.clients.contains(.containerd) { directories.append(MachineClient.containerdHosts) }
        if machine.docker != nil || !directories.isEmpty { directories.append(MachineClient.dockerHosts) }
        return directories.flatMap { directory in machine.facts.registries.map { "\(directory)/\($0)" } }
    }

    /// The files that decide the machine's route, and the route's own file.
    private func routeFiles(hasRoute: Bool) -> [String] {
        var paths = hasRoute ? [MachineRoute.path(in: machine.dataDirectory)] : []
        paths += ["/etc/environment", "/etc/profile.d"]
        if machine.clients.contains(.docker) { paths.append(DockerDaemon.settingsPath) }
        if machine.clients.contains(.podman) { paths += Self.podmanPaths }
        // podman and containerd read docker's certificates too.
        let hasDockerFiles = machine.clients.contains(.docker) || machine.root.exists("/etc/docker")
        if hasDockerFiles { paths.append(MachineClient.dockerHosts) }
        if machine.clients.contains(.containerd) { paths.append(MachineClient.containerdConfig) }
        if machine.clients.contains(.buildkit) { paths.append(MachineClient.buildKitConfig) }
        paths += machine.clients.filter { $0 == .k3s || $0 == .rke2 }.map(\.rancherRegistries)
        // A daemon takes a new proxy when it restarts. The drop-in of docker's proxy starts the update itself.
        if machine.docker?.usesHostsFiles == true { paths.append(DockerDaemon.pidFile) }
        if machine.docker == nil, machine.clients.contains(.containerd) {
            paths.append(MachineClient.containerdSocket)
        }
        if machine.clients.contains(.go), let home = machine.rootAccount?.home {
            paths.append(home + Machine.goSettingsPath)
        }
        return paths
    }
}
