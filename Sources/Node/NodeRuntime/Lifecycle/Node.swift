import Access
import Bandwidth
import ChunkStore
import ClientJoin
import Glibc
import Gossip
import HTTPFront
import Logging
import MachineClients
import NIOCore
import NIOPosix
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeLogging
import Problems
import Support
import Warming

/// A running node, which starts and stops all components in order. A process runs at most one.
package final class Node: Sendable {
    /// The URLs at which clients on this machine reach the HTTP server.
    package let front: [String]
    package let restarts: RestartWatcher
    private let parts: NodeComponents
    private let reloader: ConfigurationReloader
    private let owner: ComponentOwner

    private init(
        front: [String], restarts: RestartWatcher, parts: NodeComponents, reloader: ConfigurationReloader,
        owner: ComponentOwner
    ) {
        self.front = front
        self.restarts = restarts
        self.parts = parts
        self.reloader = reloader
        self.owner = owner
    }

    /// Opens the store, starts serving and writes the run file. No upstream has to be reachable.
    /// - Parameters:
    ///   - file: the main configuration file, for the checks.
    ///   - reading: rereads the configuration for `reload`.
    ///   - joinFailure: why the node could not save a cluster membership before it restarted itself.
    ///   - progress: called every second with the current step if the store is slow to open. Cancelling the
    ///     task aborts the opening.
    /// - Throws: `CommandFailure` with the remedy. Nothing is left running.
    package static func start(
        _ configuration: NodeConfiguration, output: LogOutput, file: String?,
        reading: @escaping @Sendable () throws -> NodeConfiguration, joinFailure: String?,
        features: [any Feature], progress: @escaping @Sendable (String) -> Void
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
        var features = features
        for index in features.indices { features[index].adjust(&configuration) }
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
        let owner = ComponentOwner()
        owner.onStop(at: .cluster) { await cluster?.stop() }
        do {
            let start = NodeStart(
                configuration: configuration, secrets: secrets, key: key, bandwidth: bandwidth,
                cluster: cluster,
                hasClusterError: trouble != nil, output: output,
                logins: cluster.map { SessionTokenIssuer($0.gossip.credentials.keyring) }
                    ?? SessionTokenIssuer(key: key.derivedKey("edgenode logins v1")))
            let parts = try await NodeComponents.open(
                start, features: features, owner: owner, progress: progress)
            try await parts.joinCluster()
            let reloader = ConfigurationReloader(parts, reading: reading, marks: marks)
            let enrollment = EnrollmentWatcher(configuration, logger: logger) {
                try await Features.headOffice().enroll(with: $0, configuration: $1)
            }
            let restarts = RestartWatcher(
                enrollment: enrollment, kubernetes: kubernetes,
                cluster: cluster,
                membership: MembershipWatcher(
                    configuration, key: key, isInCluster: cluster != nil, hasStartupError: trouble != nil,
                    logger: output.logger("cluster")),
                others: parts.parts.flatMap(\.restartTriggers))
            parts.persistent.diagnostics.connect(
                NodeDiagnostics.Source(
                    log: output.recent, problems: output.problems, file: file,
                    active: { [weak parts] in parts.map { ($0.configuration, $0.secrets) } },
                    added: Features.findings),
                cluster: cluster, logger: logger)
            let running = RunningNode(components: parts, reloader: reloader)
            let front = try await running.serve(repair: repair, owner: owner)
            return Node(front: front, restarts: restarts, parts: parts, reloader: reloader, owner: owner)
        } catch {
            await owner.stop()
            throw error
        }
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

    /// The active configuration.
    package var configuration: NodeConfiguration { parts.configuration }

    /// Reloads the configuration and applies the settings that can change at run time.
    /// - Throws: an error describing the problem. The previous configuration stays active.
    @discardableResult
    package func reload() async throws -> ReloadReport { try await reloader.reload() }

    /// Stops accepting requests, finishes in-flight responses within the configured grace period, and closes
    /// the store.
    package func stop() async { await owner.stop() }
}
