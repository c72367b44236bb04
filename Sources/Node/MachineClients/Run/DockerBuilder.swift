import Glibc
import Support

/// The BuildKit inside a dockerd that reads `hosts.toml`, and the builders that buildx runs in containers. Blocks.
struct DockerBuilder {
    /// The programs whose processes show what dockerd is doing.
    static let programs = [stepProgram] + commandPrograms
    static let commandPrograms = ["docker", "docker-buildx", "docker-compose"]
    /// The name of the processes that run the steps of a build.
    private static let stepProgram = "runc"
    private static let buildWords: Set = ["build", "bake", "--build"]
    /// The last three pull an image that is missing.
    private static let transferWords: Set = ["pull", "push", "create", "run", "up"]
    /// BuildKit forgets a repository's hosts after ten minutes without a use, and looks for those every five minutes.
    private static let memorySeconds = 15 * 60

    /// Whether a restart may break off a build, a pull or a push.
    let isBusy: Bool
    private let isBuilding: Bool
    private let docker: DockerDaemon
    private let machine: Machine

    /// - Parameter processes: nil if they could not be listed.
    init(_ docker: DockerDaemon, among processes: [ProcessListing.Process]?, on machine: Machine) {
        self.docker = docker
        self.machine = machine
        let listed = processes ?? []
        let words = listed.filter { Self.commandPrograms.contains($0.name) }.flatMap(\.arguments)
        let hasStep = listed.contains { $0.name == Self.stepProgram && $0.parent == docker.process }
        isBuilding = hasStep || !Self.buildWords.isDisjoint(with: words)
        isBusy = processes == nil || isBuilding || !Self.transferWords.isDisjoint(with: words)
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
