import Glibc
import Support

/// The BuildKit inside a dockerd that reads `hosts.toml`, and the builders that buildx runs in containers. Blocks.
struct DockerBuilder {
    /// The name of the processes that run the steps of a build.
    static let stepProgram = "runc"
    /// BuildKit forgets a repository's hosts after ten minutes without a use, and looks for those every five minutes.
    private static let memorySeconds = 15 * 60

    /// Whether a step of a build is running, which a restart would break off.
    let isBuilding: Bool
    private let docker: DockerDaemon
    private let machine: Machine

    init(_ docker: DockerDaemon, among processes: [ProcessListing.Process], on machine: Machine) {
        self.docker = docker
        self.machine = machine
        isBuilding = processes.contains { $0.name == Self.stepProgram && $0.parent == docker.process }
    }

    /// Whether the builder may still have the hosts of repositories that it has used. Each build ends with a record in
    /// its history.
    var remembersHosts: Bool {
        let directory = (docker.info?.rootDirectory ?? "/var/lib/docker") + "/buildkit"
        let histories = machine.root.names(in: directory).filter { $0.hasPrefix("history") }
        let start = machine.root.status(of: DockerDaemon.pidFile)?.st_mtim.tv_sec ?? 0
        let root = machine.root
        return isBuilding
            || histories.contains { name in
                let path = "\(directory)/\(name)"
                let written = root.status(of: path)?.st_mtim.tv_sec ?? 0
                guard written >= start, written >= time(nil) - Self.memorySeconds else { return false }
                // dockerd creates the file at its first start, and this bucket at its first build.
                return (try? root.read(path))?.contains(Array("_records".utf8)) ?? true
            }
    }

    /// Such a builder has settings and a network of its own, so no restart helps.
    var containerGaps: [ClientGap] {
        let prefix = "buildx_buildkit_"
        let query = ["docker", DockerDaemon.hostOption, "ps", "--all", "--filter", "name=^\(prefix)"]
        let names = docker.info == nil ? nil : try? machine.run(query + ["--format", "{{.Names}}"])
        return (names ?? "").split(whereSeparator: \.isNewline).map { name in
            ClientGap(
                client: .buildkit,
                text:
                    "the buildx builder in the container \(name), because it has settings of its own and pulls "
                    + "without the node; to build through the node, run: docker buildx use default")
        }
    }
}
