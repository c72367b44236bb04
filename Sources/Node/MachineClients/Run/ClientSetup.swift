import ContainerdConfig
import Glibc
import NodeConfig
import NodeEnvironment
import NodeTrust
import Problems
import ProxyFront
import Support
import Upstream

/// Configures the clients of the node's own machine, and undoes that (Sources/Node/client-nodes.md).
package struct ClientSetup: Sendable {
    /// Calls the node that has the data directory.
    package typealias NodeCall =
        @Sendable (_ dataDirectory: String, BypassMonitor.Query) async throws -> BypassMonitor.Reply

    package struct Request: Sendable {
        let facts: SetupFacts
        let dataDirectory: String
        package var isDryRun = false
        /// Whether dockerd may be restarted even if that stops containers.
        package var restartsDocker = false

        package init(_ info: ClientSetupInfo, for configuration: NodeConfiguration) {
            facts = SetupFacts(info, of: configuration)
            dataDirectory = configuration.node.dataDirectory
        }
    }

    /// It exists only on a machine whose clients are configured.
    package static let recordsDirectory = SetupRecords.directory

    private static let lockTimeout = Duration.seconds(300)
    private static let updateLimit = 10
    private static let dockerJobTimeout = Duration.seconds(60)

    private let root: MachineRoot
    private let callNode: NodeCall?

    /// - Parameters:
    ///   - root: `/`, or a directory that stands for a machine that is not running.
    ///   - callNode: nil only for `restore`.
    package init(root: String, callNode: NodeCall? = nil) throws(CommandFailure) {
        self.root = try MachineRoot(root)
        self.callNode = callNode
    }

    /// - Throws: `CommandFailure` if no file could be changed. All other failures are in the report.
    package func configure(_ request: Request) async throws -> SetupReport {
        try await withRecords(isDryRun: request.isDryRun) { records in
            let machine = Machine(root, task: .configure, records: records, facts: request.facts)
            machine.dataDirectory = request.dataDirectory
            machine.facts.rolloutRegistries = records.setup?.facts.rolloutRegistries
            var notes: [String] = []
            if !machine.hasProxySocket {
                guard let address = request.facts.nodeAddress else {
                    throw CommandFailure(
                        .configuration,
                        "without systemd, clients need plain HTTP on a fixed port of 127.0.0.1; add one to node.listen"
                    )
                }
                machine.mirror = address
                notes.append(
                    "without systemd and the package's units, the clients use the node's own port; "
                        + "run `edgenode clients configure` again when the site gets new registries or modules"
                )
            }
            var run = SetupRun(
                on: machine, isDryRun: request.isDryRun, restartsDocker: request.restartsDocker,
                callNode: callNode)
            var report = try run.perform()
            if machine.clients.isEmpty {
                notes.append(
                    "no supported client is installed; run `edgenode clients configure` after you install one"
                )
            }
            report.notes += notes
            return report
        }
    }

    /// Follows the node's `setup.json` and the user's files, for the clients that `configure` has found. Everything
    /// else comes from the records, which only root can write.
    package func update() async throws -> SetupReport {
        try await withRecords(isDryRun: false) { records in
            guard let directory = records.setup?.dataDirectory else { return SetupReport(isDryRun: false) }
            do { return try update(from: directory) } catch {
                let problem = Problem(.localClientsOutdated, ["reason": "\(error)"])
                try? SetupResult(entries: [.init(problem)]).write(to: directory)
                throw error
            }
        }
    }

    /// systemd misses a change of a watched path and a restart of dockerd while the update runs, so this repeats until
    /// no other process has changed them since its start.
    private func update(from dataDirectory: String) throws -> SetupReport {
        var report = SetupReport(isDryRun: false)
        var applied: SetupFacts?
        for _ in 1...Self.updateLimit {
            let records = try SetupRecords(in: root)
            guard let setup = records.setup else { break }
            var facts = try SetupFacts.read(from: dataDirectory) ?? setup.facts
            facts.routing = facts.routing ?? setup.facts.routing
            guard facts != applied else { break }
            let machine = Machine(root, task: .update, records: records, facts: facts)
            machine.dataDirectory = dataDirectory
            machine.mirror = try UpstreamURL(parsing: setup.mirror).origin
            let inputs = WatcherSetup.watchedPaths(in: root).filter { !$0.hasPrefix(dataDirectory + "/") }
            let stamps = (inputs + [DockerDaemon.pidFile]).map { (path: $0, stamp: root.stamp(of: $0)) }
            var run = SetupRun(on: machine, isDryRun: false, callNode: callNode)
            let earlier = report
            report = try run.perform()
            let written = report.files.map { $0.path + "/" }
            report.files = earlier.files + report.files
            report.commands = earlier.commands + report.commands
            if records.files[DockerProxySetup.dropIn] != nil { awaitDockerJob(on: machine) }
            let isStale = stamps.contains { path, stamp in
                root.stamp(of: path) != stamp && !written.contains { $0.hasPrefix(path + "/") }
            }
            applied = report.hasConflict || isStale ? nil : facts
        }
        return report
    }

    /// Waits while systemd starts, stops or restarts dockerd.
    private func awaitDockerJob(on machine: Machine) {
        let deadline = ContinuousClock.now + Self.dockerJobTimeout
        let query = ["systemctl", "show", "--value", "--property", "Job", "docker.service"]
        while ContinuousClock.now < deadline, (try? machine.run(query))?.contains(where: \.isNumber) == true {
            usleep(200_000)
        }
    }

    /// Needs neither the node, its configuration nor a network.
    package func restore(isDryRun: Bool) async throws -> SetupReport {
        try await withRecords(isDryRun: isDryRun) { records in
            let machine = Machine(
                root, task: .restore, records: records, facts: records.setup?.facts ?? SetupFacts())
            machine.dataDirectory = records.setup?.dataDirectory ?? ""
            var run = SetupRun(on: machine, isDryRun: isDryRun)
            return try run.perform()
        }
    }

    /// Runs `body` as root on a thread of its own, and unless it is a dry run, under the lock of the records.
    private func withRecords(isDryRun: Bool, _ body: @escaping @Sendable (SetupRecords) throws -> SetupReport)
        async throws -> SetupReport
    {
        let pool = try BlockingPool(name: "clients", threads: 1)
        return try await pool.run {
            try ProcessUser.asRoot {
                guard geteuid() == 0 || !root.isLive else {
                    throw CommandFailure(
                        .noPermission, "the clients' settings belong to root; run this with sudo")
                }
                // `join` has taken the group of the node's user.
                let group = getgid()
                if geteuid() == 0 { setgid(0) }
                defer { setgid(group) }
                do {
                    return isDryRun
                        ? try body(SetupRecords(in: root)) : try locked { try body(SetupRecords(in: root)) }
                } catch let error as SettingsError {
                    throw CommandFailure(.cannotCreate, "\(error); no setting was changed")
                }
            }
        }
    }

    private func locked(_ body: () throws -> SetupReport) throws -> SetupReport {
        let directory = root.locate(SetupRecords.directory)
        let parents = root.missingDirectories(above: SetupRecords.directory).map(root.locate)
        let lock = DirectoryLock(directory)
        let deadline = ContinuousClock.now + Self.lockTimeout
        while true {
            for parent in parents { mkdir(parent, 0o755) }
            guard mkdir(directory, 0o700) == 0 || errno == EEXIST else {
                // Without the directory there are no records, so a restore has nothing to protect.
                return try body()
            }
            // The run that held the lock may have removed the directory.
            if lock.acquire(), access(directory, F_OK) == 0 { break }
            guard ContinuousClock.now < deadline else {
                throw CommandFailure(
                    .unavailable, "another `edgenode clients` command is still running; try again later")
            }
            usleep(100_000)
        }
        defer {
            for empty in [directory] + parents.reversed() { rmdir(empty) }
            withExtendedLifetime(lock) {}
        }
        return try body()
    }
}
