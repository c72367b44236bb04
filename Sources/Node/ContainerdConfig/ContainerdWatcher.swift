import Glibc
import Problems
import Support

/// The chart's sidecar: it keeps the mirrors in containerd's files and reports to the node (Sources/Node/kubernetes.md#the-sidecar).
/// All methods block.
package final class ContainerdWatcher {
    package struct Settings: Sendable {
        package var configDirectory: String
        package var hostsDirectory: String
        package var mirrors: [MirrorEndpoint]
        /// The volume that is shared with the node.
        package var sharedDirectory: String

        package init(
            configDirectory: String, hostsDirectory: String, mirrors: [MirrorEndpoint],
            sharedDirectory: String
        ) {
            self.configDirectory = configDirectory
            self.hostsDirectory = hostsDirectory
            self.mirrors = mirrors
            self.sharedDirectory = sharedDirectory
        }
    }

    private let settings: Settings
    private let hosts: HostsDirectory
    private let lock: DirectoryLock
    private let ca: () throws -> [UInt8]?
    private let log: (String) -> Void
    private let wasWritable: Bool
    private var limiter = RepairLimiter()
    private var logins = HostLogins()
    private var isInService: Bool
    private var published: ContainerdReport?
    /// The files outside the hosts directory that the last pass depended on.
    private var inputs: [String] = []
    /// Whether the last pass had to postpone a change.
    package private(set) var hasPostponedWork = false

    /// - Parameter ca: returns the PEM certificates with which containerd verifies the mirrors.
    package init(_ settings: Settings, ca: @escaping () throws -> [UInt8]?, log: @escaping (String) -> Void) {
        self.settings = settings
        self.ca = ca
        self.log = log
        hosts = HostsDirectory(settings.hostsDirectory, log: log)
        lock = DirectoryLock(settings.hostsDirectory)
        wasWritable = access(settings.hostsDirectory, W_OK) == 0
        // Blocks are first written when containerd can use them, so they show that an earlier pod was in service.
        let earlier = try? ContainerdReport.read(Self.reportFile(in: settings.sharedDirectory))
        isInService = earlier?.isInService ?? hosts.hasBlocks
    }

    package static func reportFile(in sharedDirectory: String) -> String { sharedDirectory + "/report.json" }

    /// The paths whose change calls for a pass.
    package var watchedPaths: [String] {
        let directories = ((try? HostFiles.subdirectories(of: hosts.path)) ?? []).map {
            "\(hosts.path)/\($0)"
        }
        return [settings.configDirectory, DaemonConfig.file(in: settings.configDirectory), hosts.path]
            + inputs
            + directories.flatMap { [$0, $0 + "/hosts.toml"] }
    }

    /// Whether the hosts directory is a mount whose source was deleted or renamed. Only a new container gets a new mount.
    package var hasLostMount: Bool {
        var status = stat()
        guard wasWritable else { return false }
        if stat(hosts.path, &status) == 0 {
            return status.st_nlink == 0 || access(hosts.path, W_OK) != 0 && errno == EROFS
        }
        return mkdir(hosts.path, 0o755) != 0 && errno == EROFS
    }

    /// Tells the node that the report is still current.
    package func renewReport() {
        if published != nil { utimes(Self.reportFile(in: settings.sharedDirectory), nil) }
    }

    /// Checks and repairs the host's files, and publishes the result. It writes nothing if nothing has changed.
    package func pass() {
        var report = ContainerdReport(hostsDirectory: hosts.path)
        hasPostponedWork = false
        inputs = []
        do {
            let config = try DaemonConfig(directory: settings.configDirectory)
            inputs = config.files + config.files.map { String($0[..<($0.lastIndex(of: "/") ?? $0.endIndex)]) }
            if let k0s = config.k0s { inputs.append(k0s.directory) }
            report.sandboxImage = config.sandboxImage
            report.hidesSandboxImage = config.isManagedByK0s && config.sandboxImage == nil
            logins = HostLogins(
                config, hostsDirectory: hosts.path, mirrors: settings.mirrors, previous: logins)
            report.add(repair(config) + (config.k0s?.conversions ?? []))
        } catch {
            logins = HostLogins()
            report.add([error])
        }
        report.add(shareHosts() + shareLogins())
        report.isInService = isInService
        publish(report)
    }

    /// Undoes the changes to the host.
    /// - Returns: the failures.
    package func restore() throws -> [String] { try hosts.restore(settings.mirrors) }

    private func repair(_ config: DaemonConfig) -> [Problem] {
        let certificates: [UInt8]?
        do {
            certificates = try ca()
            if config.hostsDirectories.contains(where: { !HostFiles.exists($0) }) {
                try HostFiles.createDirectory(hosts.path)
            }
        } catch {
            return [error as? Problem ?? Problem(.containerdSetupFailed, ["reason": "\(error)"])]
        }
        var obstacle = config.problem(using: hosts.path)
        if !isInService, obstacle == nil, let pending = config.k0s?.pendingRestart() {
            obstacle = pending
            hasPostponedWork = true
        }
        let docker = HostsDirectory.dockerDirectory
        if config.hostsDirectories.contains(docker), docker != hosts.path, !HostFiles.exists(docker) {
            // The certificates in it would be hidden, or dropped from the files that list them.
            return [
                obstacle ?? Problem(.containerdPathUnmounted, subject: config.path, ["directory": docker])
            ]
        }
        if let obstacle, !isInService { return [obstacle] }
        // Takes the lock even if nothing has to change, so that a later sidecar waits for this one.
        _ = lock.acquire()
        let problems = hosts.update(
            settings.mirrors, ca: certificates, config: config, logins: logins, willWrite: willWrite)
        if hosts.coversOtherRegistries { isInService = true }
        return [obstacle].compactMap(\.self) + problems
    }

    private func willWrite(_ file: String) throws {
        guard lock.acquire() else {
            hasPostponedWork = true
            throw Problem(.containerdManagedElsewhere, subject: hosts.path)
        }
        guard limiter.admit(file, at: .now) else {
            hasPostponedWork = true
            throw Problem(.containerdFileRewritten, subject: file)
        }
    }

    private func shareHosts() -> [Problem] {
        guard HostFiles.exists(hosts.path) else { return [] }
        do {
            let copy = try HostsCopy(of: hosts.path, mirrors: settings.mirrors)
            inputs += copy.caFiles
            try copy.write(to: settings.sharedDirectory + "/hosts")
            return copy.problems
        } catch {
            return [Problem(.containerdSettingsUnshared, ["reason": "\(error)"])]
        }
    }

    private func shareLogins() -> [Problem] {
        do { try LoginsFile(directory: settings.sharedDirectory).write(logins.all) } catch {
            return [Problem(.containerdLoginsUnshared, ["reason": "\(error)"])]
        }
        return logins.problems
    }

    private func publish(_ report: ContainerdReport) {
        guard report != published else { return }
        for problem in report.problems where published?.problems.contains(problem) != true {
            log("\(isInService ? "warning" : "not ready"): \(problem)")
        }
        if report.reportedProblems.errors.isEmpty { log("containerd is configured to pull through edgenode") }
        do {
            try report.write(to: Self.reportFile(in: settings.sharedDirectory))
            published = report
        } catch {
            // The old report expires, because it is no longer renewed.
            published = nil
            log("warning: \(error)")
        }
    }
}
