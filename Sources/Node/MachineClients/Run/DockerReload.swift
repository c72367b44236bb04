import Glibc
import Support

/// Makes a running dockerd read `daemon.json` again. Blocks.
struct DockerReload {
    private static let mirrorsKey = ["registry-mirrors"]

    let machine: Machine
    let docker: DockerDaemon

    /// A reload keeps dockerd's mirrors if the file has no list. Any user could then take the mirror's free port and choose
    /// Docker Hub's images, so the file has an empty list until dockerd has read it.
    func perform() throws {
        let path = DockerDaemon.settingsPath
        let hasMirror = docker.info?.mirrors.contains { $0.hasPrefix("\(machine.mirror)") } ?? false
        guard machine.task == .restore, hasMirror else { return try signal() }
        let restored = try machine.root.read(path)
        guard var settings = JSONText(restored ?? []), settings.value(at: Self.mirrorsKey) == nil
        else { return try signal() }
        let createdDirectories = machine.root.missingDirectories(above: path)
        settings.set("[]", at: Self.mirrorsKey)
        try StagedFile(settings.bytes, for: path, in: machine.root).commit()
        let outcome = Result {
            try signal()
            waitForRemovalOfMirror()
        }
        if let restored {
            try StagedFile(restored, for: path, in: machine.root).commit()
        } else {
            try StagedFile.remove(path, in: machine.root)
            for directory in createdDirectories.reversed() { rmdir(machine.root.locate(directory)) }
        }
        try outcome.get()
    }

    private func waitForRemovalOfMirror() {
        let query = ["docker", DockerDaemon.hostOption, "info", "--format", "{{.RegistryConfig.Mirrors}}"]
        for _ in 1...20 {
            usleep(250_000)
            guard let mirrors = try? machine.run(query), mirrors.contains("\(machine.mirror)") else { return }
        }
    }

    private func signal() throws {
        guard let process = docker.process else {
            try machine.run(["systemctl", "reload", "docker.service"])
            return
        }
        guard kill(process, SIGHUP) == 0 else {
            throw CommandFailure(.unavailable, ErrorMessage.system(errno))
        }
    }
}
