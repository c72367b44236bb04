import ArgumentParser
import Backup
import BucketStore
import ChunkStore
import ContentAdmin
import Gossip
import Hosting
import HostingConfig  // keep
import Logging
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeLogging
import Prefetch
import PullThrough
import Selectors
import StatusReport
import Support
import Webhooks

/// Accesses the store through the running node, or directly if none is running.
enum StoreAccess {
    /// Runs `body` with the configured store.
    ///
    /// A running node does the work itself. Only if none responds is the store opened in this process; its
    /// lock admits one process at a time.
    static func withStore<Result>(
        _ configuration: NodeConfiguration, _ body: (any StoreAdministration) async throws -> Result
    ) async throws -> Result {
        try await dispatch(
            configuration, running: { try await body($0) },
            offline: { hosting, pins, audit, logger in
                let administration = LocalAdministration(hosting, pins: pins) {
                    try await ImportExport.offline(
                        configuration, store: hosting.content.store,
                        key: try DataDirectory(configuration.node.dataDirectory).loadOrCreateKey(),
                        audit: audit, logger: logger)
                }
                return try await body(administration)
            })
    }

    /// Runs `body` with the contents of the configured store, in the same way as `withStore`.
    static func withContents<Result>(
        _ configuration: NodeConfiguration, _ body: (any ContentsAccess) async throws -> Result
    ) async throws -> Result {
        let names = try PinPattern(configuration)
        return try await dispatch(
            configuration, running: { try await body($0) },
            offline: { hosting, pins, audit, _ in
                try await body(StoreContents(hosting, pins: pins, names: names, audit: audit))
            })
    }

    /// Runs `body` with the configured store for a backup or a restore, in the same way as `withStore`.
    /// - Parameter identity: the `NodeFiles` that `body` will install if no node is running.
    static func withBackupNode<Result>(
        _ configuration: NodeConfiguration, isForRestore: Bool = false,
        restoring identity: [String: [UInt8]]? = nil, _ body: (any BackupNode) async throws -> Result
    ) async throws -> Result {
        try await dispatch(
            configuration, isForRestore: isForRestore, restoring: identity, running: { try await body($0) },
            offline: { hosting, pins, audit, _ in
                try await body(LocalBackupNode(hosting, pins: pins, audit: audit))
            })
    }

    private static func dispatch<Result>(
        _ configuration: NodeConfiguration, isForRestore: Bool = false,
        restoring files: [String: [UInt8]]? = nil,
        running: (NodeClient) async throws -> Result,
        offline: (HostingService, ManagedPins, any AuditLog, Logger) async throws -> Result
    ) async throws -> Result {
        let folder = DataDirectory(configuration.node.dataDirectory)
        if let file = try RunFile.read(from: folder.runFile) {
            do {
                return try await running(NodeClient(file, in: folder))
            } catch is NodeClient.Unreachable {
                // The node exited without removing its run file. If the store is still in use, its lock
                // reports that.
            }
        }
        try folder.enter()
        try folder.createAuditFolder(configuration.audit)
        let logger = LogOutput(LogSettings(format: .human, level: .warning), environment: [:]).logger("store")
        let identity =
            try files.flatMap { try BucketIdentity.load(configuration, restoring: $0) }
            ?? BucketIdentity.load(configuration, from: folder)
        let bucket = try BucketConnection(
            configuration.bucket.location, configuration, identity: identity, logger: logger,
            version: Version.text)
        defer { withExtendedLifetime(bucket) {} }
        let auditFile = try FileAuditLog.open(configuration, folder, logger: logger)
        defer { auditFile?.close() }
        let store: ChunkStore
        do {
            store = try await configuration.openStore(logger: logger, isForRestore: isForRestore)
        } catch {
            if case StoreError.inUse = error { throw folder.unreachableNode }
            throw CommandFailure(opening: folder, error)
        }
        store.keepPinnedImagesWhole()
        do {
            // A restore brings the content's identity with it.
            if files == nil { try await StoreHandover(configuration).perform(in: store, logger: logger) }
            let audit: any AuditLog = auditFile ?? NoAuditLog()
            let coordinator = FetchCoordinator(
                store: store, metrics: Metrics().content, audit: audit, logger: logger)
            let hosting = try await HostingService(
                configuration.hostedTables(of: (try? IdentityFiles(folder).loadKey())?.id),
                bucket: bucket?.store, coordinator: coordinator, audit: audit,
                logger: logger)
            hosting.content.setClusterMember(configuration.isClusterMember)
            // The node delivers the events at its next start.
            WebhookService.observing(hosting.content, configuration, logger: logger)
            let pins = ManagedPins(store, file: folder.managedPins, logger: logger)
            let result = try await offline(hosting, pins, audit, logger)
            await store.close()
            return result
        } catch {
            await store.close()
            throw error
        }
    }
}
