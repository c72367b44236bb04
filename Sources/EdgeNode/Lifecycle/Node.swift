import Access
import Bandwidth
import ChunkStore
import FleetModel
import FleetSite
import FleetSiteJoin
import Glibc
import Gossip
import HTTPFront
import HeadOfficeSetup
import Logging
import MachineClients
import NIOCore
import NIOPosix
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeLogging
import Problems
import SiteClients
import Support
import Warming

/// A running node, which starts and stops all components in order. A process runs at most one.
package final class Node: Sendable {
    /// The URLs at which clients on this machine reach the HTTP server.
    package var front: [String] { runFile.front }
    let restarts: RestartWatcher
    private let parts: NodeComponents
    private let reloader: ConfigurationReloader
    private let server: HTTPServer
    private let control: HTTPServer
    private let runFile: RunFile
    private let folder: DataDirectory
    private let maintenance: Task<Void, Never>

    private init(
        parts: NodeComponents, reloader: ConfigurationReloader, server: HTTPServer, control: HTTPServer,
        runFile: RunFile, folder: DataDirectory, maintenance: Task<Void, Never>, restarts: RestartWatcher
    ) {
        self.restarts = restarts
        self.parts = parts
        self.reloader = reloader
        self.server = server
        self.control = control
        self.runFile = runFile
        self.folder = folder
        self.maintenance = maintenance
    }

    /// Opens the store, starts serving and writes the run file. No upstream has to be reachable.
    /// - Parameters:
    ///   - file: the main configuration file, for the checks.
    ///   - reading: rereads the configuration for `reload`.
    ///   - joinFailure: why the node could not save a cluster membership before it restarted itself.
    ///   - progress: called every second with the current step if the store is slow to open. Cancelling the
    ///     task aborts the opening.
    /// - Throws: `CommandFailure` with the remedy. Nothing is left running.
    static func start(
        _ configuration: NodeConfiguration, output: LogOutput, file: String?,
        reading: @escaping @Sendable () throws -> NodeConfiguration, joinFailure: String?,
        settings: SettingsStore, progress: @escaping @Sendable (String) -> Void
    ) async throws -> Node {
        output.problems.setEnrollment(configuration.siteNode)
        let logger = output.logger("node")
        var configuration = configuration
        let files = configuration.limits.fitOpenFiles()
        if files < 4096 {
            logger.warning(
                "the open file limit is low; raise it (ulimit -n, LimitNOFILE=)",
                metadata: ["limit": "\(files)"])
        }
        let folder = DataDirectory(configuration.node.dataDirectory)
        try folder.enter(permanently: true)
        // If another process keeps the directory locked, a later step reports it.
        if await folder.isReleased(within: .seconds(5)) {
            // After a crash, the run file names a port that may now belong to another program.
            unlink(folder.runFile)
            ClusterDirectory(folder).finishMove(logger: output.logger("cluster"))
        }
        output.recent.persist(to: folder.recentLog)
        if folder.isReadOnly {
            logger.error(
                "the data directory is read-only; serving cached content without storing anything new",
                metadata: ["reason": "\(FilePermissions.reason(EROFS, writing: folder.path))"])
        }
        try folder.createAuditFolder(configuration.audit)
        var repair = IdentityRepair(configuration, logger: logger)
        let hadKey = IdentityFiles(folder).keyBytes != nil
        let key = try folder.loadOrCreateKey()
        if !hadKey, access(folder.store, F_OK) == 0 {
            logger.warning(
                "\(folder.key) was missing, so this node has a new identity; if that is unintended, stop the node and restore the file from a backup"
            )
        }
        let records = SiteRecords(directory: folder.fleet, logger: output.logger("fleet"))
        configuration = addingSettings(of: settings, records, to: configuration, output: output)
        repair.installSiteFiles(for: &configuration)
        ContainerdCheck.watch(output.logger("containerd"))
        let marks = ConfigurationReloader.marks(of: configuration)
        let secrets = try NodeSecrets.read(for: configuration)
        let bandwidth = BandwidthLimiter(configuration.bandwidth.rates)
        // A token file can make the node a member in the next steps. The handover itself reports a disk that is not writable.
        try? StoreHandover(configuration).recordKnownOwner()
        let kubernetes = KubernetesMembership(configuration, key: key, logger: output.logger("cluster"))
        await kubernetes?.prepare(after: joinFailure)
        let (cluster, trouble) = try await join(
            configuration, folder: folder, key: key, bandwidth: bandwidth, output: output)
        let parts: NodeComponents
        do {
            parts = try await NodeComponents.open(
                configuration, folder: folder, secrets: secrets, key: key, records: records,
                settings: settings,
                commandSecret: RunFile.newToken(),
                logins: cluster.map { SessionTokenIssuer($0.gossip.credentials.keyring) }
                    ?? SessionTokenIssuer(key: key.derivedKey("edgenode logins v1")),
                bandwidth: bandwidth,
                cluster: cluster, output: output, progress: progress)
        } catch {
            await cluster?.stop()
            throw error
        }
        do {
            try await parts.joinCluster()
            let reloader = ConfigurationReloader(parts, reading: reading, marks: marks)
            let restarts = RestartWatcher(
                enrollment: EnrollmentWatcher(configuration, logger: logger), kubernetes: kubernetes,
                cluster: cluster,
                headOffice: cluster == nil && trouble == nil ? HeadOfficeWatcher(folder) : nil,
                membership: MembershipWatcher(
                    configuration, key: key, isInCluster: cluster != nil, hasStartupError: trouble != nil,
                    logger: output.logger("cluster")),
                settings: settings)
            parts.persistent.diagnostics.connect(
                NodeDiagnostics.Source(
                    log: output.recent, problems: output.problems, file: file,
                    active: { [weak parts] in parts.map { ($0.configuration, $0.secrets) } }),
                cluster: cluster, logger: logger)
            return try await serve(parts, reloader, restarts, configuration, folder: folder, repair: repair)
        } catch {
            await parts.close()
            throw error
        }
    }

    /// Blocks.
    private static func addingSettings(
        of settings: SettingsStore, _ records: SiteRecords, to configuration: NodeConfiguration,
        output: LogOutput
    ) -> NodeConfiguration {
        var rollouts: SettingsLayer?
        do { rollouts = try records.settingsLayer() } catch {
            // The site's service tries them again, and reports the problem.
            output.logger("node").error("the settings of a rollout are invalid and are ignored: \(error)")
        }
        var next = settings.starting(configuration, rollouts: rollouts)
        _ = next.limits.fitOpenFiles()
        if next.mode.site != .absent { output.configure(next.log) }
        return next
    }

    /// Returns the cluster runtime, or the error that keeps this member out of its cluster. The node still
    /// serves its cached content after such an error.
    private static func join(
        _ configuration: NodeConfiguration, folder: DataDirectory, key: NodeKey, bandwidth: BandwidthLimiter,
        output: LogOutput
    ) async throws -> (ClusterRuntime?, ClusterStartupError?) {
        // A restored `cluster/` must not make a client node a member.
        if configuration.mode.isClientNode { return (nil, nil) }
        do {
            return (
                try await ClusterRuntime.bind(
                    configuration, folder: folder, key: key, bandwidth: bandwidth, output: output,
                    version: Version.text), nil
            )
        } catch let trouble as ClusterStartupError {
            output.logger("cluster").problems.set(trouble.problem, for: .standalone)
            return (nil, trouble)
        }
    }

    private static func serve(
        _ parts: NodeComponents, _ reloader: ConfigurationReloader, _ restarts: RestartWatcher,
        _ configuration: NodeConfiguration, folder: DataDirectory, repair: IdentityRepair
    ) async throws -> Node {
        let (output, key) = (parts.persistent.output, parts.persistent.nodeKey)
        let logger = output.logger("node")
        var controlSettings = configuration.controlConfiguration
        do {
            controlSettings.unixListener = try ControlSocket(in: folder).listen(
                backlog: controlSettings.backlog)
        } catch {
            logger.warning(
                "failed to create the socket for edgenode commands; they use a loopback port until the node restarts",
                metadata: ["reason": "\(error)"])
        }
        await parts.restoreTagsOfRollouts()
        let control = try await listen(
            controlSettings, try reloader.controlResponder(), metrics: HTTPServerMetrics(), accessLog: nil)
        // A response takes about as much CPU time as 10 kB of a body.
        parts.persistent.store.yieldToClients { [front = parts.metrics.front] in
            front.bytes.total + 10_000 * front.hits.total
        }
        let server: HTTPServer
        do {
            let accessLog =
                configuration.log.requests
                ? AccessLog(logger: output.logger(LogOutput.accessLabel)).write : nil
            server = try await listen(
                configuration.frontConfiguration, reloader.responder(), metrics: parts.metrics.front,
                accessLog: accessLog)
            reloader.replaceResponders(of: server)
            await parts.persistent.clientAuthority.serve(on: server)
        } catch {
            await control.shutdown(grace: .zero)
            ControlSocket(in: folder).remove()
            throw error
        }
        let runFile = RunFile(
            version: Version.text, process: getpid(), control: url(of: control, secure: false).first ?? "",
            front: url(of: server, secure: configuration.refusesHTTP), token: parts.persistent.commandSecret)
        parts.persistent.diagnostics.connect(runFile)
        let warming = ScheduledWarming(
            parts.warmingEnvironment, file: folder.warmings, logger: output.logger("warm"))
        parts.status.follows(warming)
        parts.status.follows(server.plainClients)
        if configuration.enrollment != nil {
            logger.problems.watch(.site("rejected certificate")) { [rejections = server.rejections] in
                rejections.problem.map { [$0] } ?? []
            }
        }
        if !configuration.https.allowsHTTP, configuration.servedTLS == nil {
            logger.warning(
                "tls.allow_http = false has no effect until the node has a certificate; run edgenode tls init"
            )
        }
        reloader.serves(server, control, warming)
        var isTold = true
        do { try runFile.write(to: folder.runFile) } catch {
            isTold = false
            logger.error(
                "failed to save this node's address in the data directory; edgenode commands cannot reach the node until the directory is writable",
                metadata: ["reason": "\(error)"])
        }
        logger.notice("node identity", metadata: ["key": "\(key.id)", "version": "\(Version.text)"])
        let maintenance = Task { [isTold] in
            await withDiscardingTaskGroup { group in
                group.addTask { await parts.maintain() }
                group.addTask { await parts.closeUnused() }
                group.addTask { await parts.keepHistory() }
                group.addTask { await parts.health.run() }
                group.addTask { await parts.status.run() }
                group.addTask { await reloader.follow() }
                group.addTask { await parts.names.run() }
                group.addTask { await parts.clients.run() }
                group.addTask {
                    await SetupPublisher.run(
                        logger: logger, changes: reloader.changes, configuration: { parts.configuration },
                        rolloutRegistries: { parts.rolloutRegistries },
                        hasSuspects: { parts.bypasses.hasSuspects }, hasOutage: { parts.hasOutage })
                }
                group.addTask { await parts.certificates.run() }
                group.addTask { await parts.persistent.clientAuthority.run() }
                group.addTask { await parts.persistent.cluster?.rotation.run() }
                group.addTask { await parts.persistent.cluster?.rootKeyService.run() }
                group.addTask {
                    await parts.persistent.removals.run(
                        logger: logger, configuration: { parts.configuration },
                        manifestCount: { parts.clients.manifestCount },
                        reload: { _ = try await reloader.reload() })
                }
                group.addTask {
                    await repair.run(
                        configuration: { parts.configuration }, reload: { _ = try await reloader.reload() })
                }
                if let siteNodes = parts.persistent.siteNodes {
                    group.addTask {
                        await SiteNodeWatcher(siteNodes, logger: logger).run(
                            configuration: { parts.configuration },
                            reload: { _ = try await reloader.reload() },
                            onChange: { parts.persistent.linkChannel.send(.reportRequested) })
                    }
                }
                group.addTask { await warming.run() }
                group.addTask {
                    await parts.runFleet(link: NodeLink(parts: parts, reloader: reloader)) { layer in
                        try await reloader.changeLayers { $0.rollouts = layer }
                    }
                }
                group.addTask { await HeapTuning.trimPeriodically() }
                guard !isTold else { return }
                group.addTask {
                    await runFile.write(to: folder.runFile, every: .seconds(1), logger: logger)
                }
            }
        }
        return Node(
            parts: parts, reloader: reloader, server: server, control: control, runFile: runFile,
            folder: folder, maintenance: maintenance, restarts: restarts)
    }

    private static func listen(
        _ configuration: HTTPServer.Configuration, _ responder: any Responder, metrics: HTTPServerMetrics,
        accessLog: (@Sendable (AccessRecord) -> Void)?
    ) async throws(CommandFailure) -> HTTPServer {
        do {
            return try await HTTPServer.start(
                configuration, responder: responder, metrics: metrics, accessLog: accessLog)
        } catch let error as TLSSettingsError {
            throw CommandFailure(.configuration, "tls: \(error)")
        } catch let error as HTTPServerError {
            var status = CommandFailure.Status.unavailable
            if case .cannotListen(_, _, isForbidden: true) = error { status = .noPermission }
            throw CommandFailure(status, "node.listen: \(error)")
        } catch {
            throw CommandFailure(.software, "cannot start the HTTP server: \(error)")
        }
    }

    /// Returns the URLs at which clients on this machine reach a server, whatever address it listens on.
    private static func url(of server: HTTPServer, secure: Bool) -> [String] {
        server.addresses.compactMap { address in
            guard let host = address.ipAddress, let port = address.port else { return nil }
            // Few clients accept an IPv6 address, and `::` also accepts IPv4 unless another listener has the
            // port.
            let isAlone = server.addresses.count { $0.port == port } == 1
            let near =
                host == "0.0.0.0" || host == "::" && isAlone ? "127.0.0.1" : host == "::" ? "::1" : host
            return "\(secure ? "https" : "http")://\(ListenAddress(trusted: near, port: port))"
        }
    }

    /// The active configuration.
    var configuration: NodeConfiguration { parts.configuration }

    /// Reloads the configuration and applies the settings that can change at run time.
    /// - Throws: an error describing the problem. The previous configuration stays active.
    @discardableResult
    package func reload() async throws -> ReloadReport { try await reloader.reload() }

    /// Stops accepting requests, finishes in-flight responses within the configured grace period, and closes
    /// the store. Call it once.
    package func stop() async {
        runFile.remove(from: folder.runFile)
        let grace = parts.configuration.limits.shutdownGrace
        parts.status.stop()
        reloader.end()
        maintenance.cancel()
        async let controlDone: Void = control.shutdown(grace: grace)
        await server.shutdown(grace: grace)
        await controlDone
        await maintenance.value
        // The maintenance task may have written the run file in the meantime.
        runFile.remove(from: folder.runFile)
        // The next node creates its socket only after it has the store's lock, which this one still holds.
        ControlSocket(in: folder).remove()
        await parts.close()
    }
}
