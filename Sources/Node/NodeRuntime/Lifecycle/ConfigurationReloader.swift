import Access
import ClientConfig
import Gossip
import HTTPFront
import Logging
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeLogging
import Problems
import Support
import Synchronization
import Warming

/// Applies changes to the configuration, and to the files that it refers to, while the node runs. No
/// connection is closed, and a failed reload leaves the previous configuration active.
package final class ConfigurationReloader: Sendable {
    /// Reads the configuration the same way as at startup.
    typealias Reading = @Sendable () throws -> NodeConfiguration

    private struct Servers {
        let server: HTTPServer
        let control: HTTPServer
        let warming: ScheduledWarming
    }

    // Loading the certificate does not load the other files, so their problems end separately.
    private static let certificateSource = ProblemSource.node("certificate files")
    private static let secretSource = ProblemSource.node("secret files")

    /// Increases when the node has begun to serve with another configuration or other learned names.
    package let changes = Watched(0)
    private let parts: NodeComponents
    private let reading: Reading?
    private let logger: Logger
    private let lock = AsyncMutex()
    private let fronts = Mutex<Servers?>(nil)
    /// The last `[access]` section that was read, if the reload failed for another reason. Removals from it
    /// still take effect.
    private let unappliedAccess = Mutex<AccessSection?>(nil)
    private let files = Mutex(FileWatcher())

    /// - Parameters:
    ///   - reading: nil if there is no configuration file to reload.
    ///   - marks: the result of `marks(of:)` before `parts` read their secrets.
    init(_ parts: NodeComponents, reading: Reading?, marks: [String: FileWatcher.Mark]) {
        files.withLock { $0.add(marks) }
        self.parts = parts
        self.reading = reading
        logger = parts.persistent.output.logger("node")
    }

    package func responder() -> any Responder { checkingHost(clientResponder()) }

    /// The other nodes serve their network under any name.
    private func checkingHost(_ responder: any Responder) -> any Responder {
        parts.configuration.mode.isClientNode ? ForeignHostResponder(responder) : responder
    }

    private func clientResponder() -> any Responder {
        let access = parts.configuration.access
        let proxies = access.trustedProxies
        let router = ClientGateResponder.wrapping(
            Router(parts.clientRoutes), settings: access.settings, proxies: proxies, rate: access.requestRate,
            source: parts.policyGeneration)
        return proxies.isEmpty ? router : TrustedProxyResponder(router, proxies: proxies)
    }

    /// Applies the current configuration to the requests of clients, including those in tunnels.
    func replaceResponders(of server: HTTPServer) {
        let responder = clientResponder()
        server.replace(checkingHost(responder))
        // In a tunnel, the host is the registry's.
        server.replace(tunnels: parts.tunnels(to: responder))
    }

    func controlResponder() -> any Responder {
        let routes = parts.controlRoutes { [weak self] in
            guard let self else { throw CommandFailure(.unavailable, "the node is stopping") }
            return try await reload()
        }
        return checkingHost(Router(routes))
    }

    package func serves(_ server: HTTPServer, _ control: HTTPServer, _ warming: ScheduledWarming) {
        fronts.withLock { $0 = Servers(server: server, control: control, warming: warming) }
        parts.persistent.events.send(.listening(server))
        if let tls = parts.configuration.servedTLS { recordExpiry(of: tls) }
        parts.names.serve(
            NameLearner.Server(
                apply: { [weak self] in try await self?.applyLearnedNames() },
                successor: { [weak self] table in self?.parts.successor(of: table) }))
    }

    /// Stops applying changes.
    package func end() {
        parts.names.serve(nil)
        fronts.withLock { $0 = nil }
    }

    // MARK: reload

    /// Reloads the configuration.
    /// - Throws: `ConfigurationError` or `CommandFailure` describing the problem. The previous configuration
    ///   stays active.
    package func reload() async throws -> ReloadReport {
        parts.persistent.diagnostics.noteReload()
        guard let reading else { return ReloadReport() }
        do {
            return try await exclusively {
                let last = self.parts.configuration
                var read = try await NodeSecrets.threads.get().run {
                    let (read, layers) = (try reading(), last.distributed.layers)
                    return read.distributed.layers == layers ? read : read.applying(layers)
                }
                _ = read.limits.fitOpenFiles()
                if last.enrollmentFailure == nil { try read.checkEnrollment() }
                let (next, known) = read.reloaded(from: last)
                var report = known
                let key = self.parts.persistent.nodeKey.id
                if report.taken.contains("cluster.member"),
                    next.mode.cluster.list?.members.first(where: { $0.key == key })
                        != last.mode.cluster.list?.members.first(where: { $0.key == key })
                {
                    report.needRestart.append("cluster.member of this node")
                }
                self.unappliedAccess.withLock { $0 = next.access }
                try await self.apply(next)
                self.unappliedAccess.withLock { $0 = nil }
                self.parts.persistent.output.level = next.log.level.loggerLevel
                self.logger.notice(
                    "reloaded the configuration: \(report.lines.joined(separator: "; "))",
                    metadata: ["level": "\(next.log.level)"])
                return report
            }
        } catch {
            logger.error(
                "reload failed; the previous configuration stays active",
                metadata: ["reason": "\(error)"])
            if var access = (error as? ConfigurationError)?.access {
                // A mistyped key must not revoke the whole file.
                access.credentialsFile = access.credentialsFile ?? parts.configuration.access.credentialsFile
                unappliedAccess.withLock { [access] in $0 = access }
            }
            await revokeRemoved()
            throw error
        }
    }

    private func apply(_ configuration: NodeConfiguration) async throws {
        guard let fronts = fronts.withLock({ $0 }) else {
            throw CommandFailure(.unavailable, "the node is starting or stopping")
        }
        let configuration = withLearnedNames(configuration)
        let marks = try await NodeSecrets.threads.get().run { Self.marks(of: configuration) }
        files.withLock { $0.add(marks) }
        try await parts.renew(configuration) {
            try await self.showCertificate(of: configuration, fronts.server)
        }
        logger.problems.set([], for: Self.secretSource)
        replace(fronts)
        fronts.server.limitConnections(by: configuration.frontConfiguration.limits)
    }

    /// Applies a change of the distributed settings. The node's own files are not read again.
    package func changeLayers(_ change: @escaping @Sendable (inout DistributedLayers) -> Void) async throws {
        try await exclusively {
            let last = self.parts.configuration
            var layers = last.distributed.layers
            change(&layers)
            guard layers != last.distributed.layers else { return }
            var read = try await NodeSecrets.threads.get().run { [layers] in last.applying(layers) }
            _ = read.limits.fitOpenFiles()
            let (next, report) = read.reloaded(from: last)
            try await self.apply(next)
            self.parts.persistent.output.level = next.log.level.loggerLevel
            self.logger.notice(
                "the distributed settings have changed: \(report.lines.joined(separator: "; "))")
        }
    }

    /// Applies the names learned from other nodes, if they have changed.
    private func applyLearnedNames() async throws {
        try await exclusively {
            let last = self.parts.configuration
            let next = self.withLearnedNames(last)
            guard next.inherited != last.inherited, let fronts = self.fronts.withLock({ $0 }) else { return }
            try await self.parts.renewNames(next)
            self.replace(fronts)
            self.logger.info("applied updated registry and module names from parents and peers")
        }
    }

    private func withLearnedNames(_ configuration: NodeConfiguration) -> NodeConfiguration {
        var configuration = configuration
        configuration.inherited = parts.names.table(for: configuration)
        return configuration
    }

    /// Replaces the responders. This also drops the servers' cached responses and the request targets that
    /// the previous responders parsed.
    private func replace(_ fronts: Servers) {
        replaceResponders(of: fronts.server)
        fronts.control.replace(controlResponder())
        fronts.warming.apply(parts.warmingEnvironment)
        parts.persistent.events.send(.listenerChanged)
        changes.update { $0 += 1 }
    }

    private func showCertificate(of configuration: NodeConfiguration, _ server: HTTPServer)
        async throws(CommandFailure)
    {
        guard let tls = configuration.servedTLS else {
            return logger.problems.set([], for: Self.certificateSource)
        }
        do { try await server.renew(tls, allowsPlain: configuration.https.allowsHTTP) } catch {
            throw CommandFailure(.configuration, "tls: \(error)")
        }
        logger.problems.set([], for: Self.certificateSource)
        recordExpiry(of: tls)
        parts.persistent.events.send(.listenerChanged)
    }

    private func recordExpiry(of tls: TLSSettings) {
        if let certificate = try? ServedCertificate(tls) {
            parts.status.certificates.setTLSExpiry(certificate.expiry)
        }
    }

    /// Revokes the users and tokens that were removed or changed, even though the rest of the configuration cannot be
    /// applied. Keeping the previous configuration must never keep access that was taken away.
    /// - Returns: false when the credentials file is unreadable, so that the check has to be repeated.
    @discardableResult
    private func revokeRemoved() async -> Bool {
        let isReadable = try? await exclusively {
            let section = self.unappliedAccess.withLock { $0 } ?? self.parts.configuration.access
            let (remaining, isReadable) = try await NodeSecrets.threads.get().run {
                NodeSecrets.remainingCredentials(of: section)
            }
            guard let names = self.parts.access.revokeAll(except: remaining.users, remaining.tokens) else {
                return isReadable
            }
            // Drops the responses that connections have cached for those credentials.
            if let fronts = self.fronts.withLock({ $0 }) { self.replaceResponders(of: fronts.server) }
            if !names.isEmpty {
                self.logger.problems.record(
                    Problem(.credentialsRevoked, ["names": abridged(names, to: 10)]))
            }
            return isReadable
        }
        return isReadable ?? false
    }

    // MARK: files

    /// Returns the state of the files that the configuration names. Blocks.
    package static func marks(of configuration: NodeConfiguration) -> [String: FileWatcher.Mark] {
        let certificates = configuration.tls == nil ? [] : configuration.certificateFiles
        let hosts = configuration.registry.containerdHostsDirectory.map { [$0] } ?? []
        return FileWatcher.marks(of: secretFiles(of: configuration) + certificates + hosts)
    }

    private static func secretFiles(of configuration: NodeConfiguration) -> [String] {
        let directory = configuration.tlsDirectory
        return configuration.secretFiles + [
            directory.authorityFile, directory.rootFile, directory.trustedFile, directory.additionalFile,
        ]
    }

    /// Reloads certificates and credentials when their files change, until the task is cancelled.
    package func follow() async {
        // The first check finds what was removed while the node started.
        var isCheckDue = true
        // A certificate of the built-in CA may arrive before the first look at the files.
        if parts.configuration.tls == nil {
            files.withLock { $0.markChanged(parts.configuration.certificateFiles) }
        }
        // The chart's sidecar starts together with the node, and may have written its files since they were read.
        if let directory = parts.configuration.registry.containerdHostsDirectory {
            let configuration = parts.configuration
            let current = try? await NodeSecrets.threads.get().run { configuration.withContainerdHosts() }
            if let current, current.registry.containerdHosts != configuration.registry.containerdHosts {
                files.withLock { $0.markChanged([directory]) }
            }
        }
        // So may `edgenode clients configure`, which starts the node.
        let started = parts.configuration
        let route = try? await NodeSecrets.threads.get().run { started.withLocalRoutes().machineRoute }
        if route != started.machineRoute {
            files.withLock { $0.markChanged([MachineRoute.path(in: started.node.dataDirectory)]) }
        }
        var changed = (try? await NodeSecrets.threads.get().run { self.changedFiles() }) ?? []
        while !Task.isCancelled {
            if !changed.isEmpty {
                let secrets = Self.secretFiles(of: parts.configuration)
                await renew(changed, isSecret: changed.contains { secrets.contains($0) })
            }
            if isCheckDue || !changed.isEmpty { isCheckDue = await !revokeRemoved() }
            let found = Watched<[String]>([])
            _ = await FilePoller.wait { [isCheckDue] in
                let files = self.changedFiles()
                if !files.isEmpty { found.update { $0 = files } }
                return isCheckDue || !files.isEmpty
            }
            changed = found.value
        }
    }

    /// Returns the files that have changed since their last use, and marks them as used. Blocks.
    private func changedFiles() -> [String] {
        let configuration = parts.configuration
        let marks = FileWatcher.marks(
            of: configuration.certificateFiles + Self.secretFiles(of: configuration))
        return files.withLock { $0.changed(marks) }
    }

    private func renew(_ files: [String], isSecret: Bool) async {
        // An invalid certificate may have kept a changed secret from loading.
        let isSecret = isSecret || !parts.persistent.output.problems.latest[Self.secretSource].isEmpty
        do {
            try await exclusively {
                let configuration = self.parts.configuration
                if isSecret {
                    let current = try await NodeSecrets.threads.get().run {
                        configuration.withLocalRoutes()
                    }
                    return try await self.apply(current)
                }
                guard let fronts = self.fronts.withLock({ $0 }) else { return }
                try await self.showCertificate(of: configuration, fronts.server)
            }
            logger.notice(
                "reloaded changed files",
                metadata: ["files": "\(files.joined(separator: ", "))"])
        } catch {
            let problem = Problem(
                .changedFilesNotLoaded, subject: files.joined(separator: ", "), ["reason": "\(error)"])
            logger.problems.set(problem, for: isSecret ? Self.secretSource : Self.certificateSource)
        }
    }

    /// Runs `work` under the lock, in a task of its own: cancelling the caller must not leave a reload half applied.
    private func exclusively<Result: Sendable>(
        _ work: @escaping @Sendable () async throws -> Result
    ) async throws -> Result {
        try await Task { [lock] in try await lock.locked(work) }.value
    }
}
