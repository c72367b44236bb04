import Glibc
import Support

// Finds the machine's clients and users. Nothing here changes the machine or starts a daemon.

extension Machine {
    static let goSettingsPath = "/.config/go/env"
    static let futureUsersHome = "/etc/skel"

    func inspect() {
        if accounts.isEmpty { accounts = findAccounts() }
        // The snap's dockerd has its own files.
        let hasDockerd = program("dockerd").map { !$0.hasPrefix("/snap/") } ?? false
        // A service has another PATH than the command that found the clients.
        let isKnown = task != .configure && records.setup?.clients.contains(.docker) == true
        docker = hasDockerd || isKnown && runningDockerd() != nil ? inspectDocker() : nil
        let installed = MachineClient.allCases.filter { client in
            client == .docker ? hasDockerd : client.programs.contains { program($0) != nil }
        }
        clients = task == .configure ? installed : records.setup?.clients ?? []
    }

    // MARK: users

    var rootAccount: Account? { accounts.first { $0.user == 0 } }

    /// Returns root, the regular users and the caller of sudo. Users of a directory service count once they have a home.
    private func findAccounts() -> [Account] {
        let lines = MarkedText.lines(of: (try? root.read("/etc/passwd")) ?? [])
        var found = lines.compactMap { line -> Account? in
            let fields = line.split(separator: ":", omittingEmptySubsequences: false)
            guard fields.count >= 6, let user = uid_t(fields[2]), let group = gid_t(fields[3]),
                user == 0 || (1000..<65534).contains(user)
            else { return nil }
            return Account(name: String(fields[0]), user: user, group: group, home: String(fields[5]))
        }
        if root.isLive {
            let caller = getenv("SUDO_USER").map { [String(cString: $0)] } ?? []
            let administrator = Account(name: "root", user: 0, group: 0, home: "/home")
            let homes = (try? users.run(HomeListing(), as: administrator).get()) ?? []
            let names = (caller + homes).filter { name in
                !found.contains { $0.name == name }
            }
            found += names.compactMap(Self.account)
        }
        found += records.files.values.compactMap(\.account).sorted { $0.name < $1.name }
        var homes: Set<String> = []
        return found.filter { $0.home.hasPrefix("/") && $0.home != "/" && homes.insert($0.home).inserted }
    }

    private static func account(named name: String) -> Account? {
        guard let entry = getpwnam(name)?.pointee else { return nil }
        return Account(
            name: name, user: entry.pw_uid, group: entry.pw_gid, home: String(cString: entry.pw_dir))
    }

    // MARK: dockerd

    private func inspectDocker() -> DockerDaemon {
        var docker = DockerDaemon()
        docker.settings = try? JSONText(read(DockerDaemon.settingsPath) ?? [])
        docker.process = runningDockerd()
        let commandLine = docker.process.map { ["/proc/\($0)/cmdline"] } ?? []
        docker.options = (dockerOptionFiles() + commandLine).flatMap { path in
            DockerDaemon.words(in: String(decoding: (try? read(path)) ?? [], as: UTF8.self))
        }
        docker.isRunning = docker.process != nil || isActive("docker.service")
        // Any request would start a dockerd that systemd activates on demand.
        if docker.isRunning || !hasSystemd, root.exists("/var/run/docker.sock") {
            let output = try? run(
                ["docker", DockerDaemon.hostOption, "info", "--format", "{{json .}}"], within: .seconds(30))
            let info = try? JSONCoding.decode(DockerDaemon.Info.self, from: (output ?? "").utf8)
            docker.info = info?.version.isEmpty == false ? info : nil
        }
        if docker.info != nil { docker.isRunning = true }
        docker.readsHostsFiles = readsHostsFiles(docker)
        return docker
    }

    private func readsHostsFiles(_ docker: DockerDaemon) -> Bool {
        if let info = docker.info {
            return info.hasContainerdStore && DockerDaemon.supportsHostsFiles(version: info.version)
        }
        if let setup = records.setup, setup.clients.contains(.docker) { return setup.dockerReadsHostsFiles }
        guard docker.settings?.value(at: ["features", "containerd-snapshotter"]) == "true" else {
            return false
        }
        // The program of an image that is not running cannot be asked.
        guard root.isLive else { return true }
        return DockerDaemon.supportsHostsFiles(version: (try? run(["dockerd", "--version"])) ?? "")
    }

    private func runningDockerd() -> pid_t? {
        guard root.isLive, let text = try? text(DockerDaemon.pidFile),
            let process = pid_t(TextDecoding.trimmed(text)), process > 1,
            (try? self.text("/proc/\(process)/comm")) == "dockerd\n"
        else { return nil }
        return process
    }

    private func dockerOptionFiles() -> [String] {
        let units = ["/lib", "/usr/lib", "/etc"].map { "\($0)/systemd/system/docker.service" }
        let dropIns = units.flatMap { (try? files(in: $0 + ".d", suffix: ".conf")) ?? [] }
        return units + dropIns + ["/etc/default/docker", "/etc/sysconfig/docker", "/etc/conf.d/docker"]
    }
}
