import ArgumentParser
import ChunkStore
import ContentAdmin
import Gossip
import Logging
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeLogging
import NodeRuntime
import Prefetch
import PullThrough
import Selectors
import StatusReport
import Support

/// Accesses the store through the running node, or directly if none is running.
package enum StoreAccess {
    /// A store that a command has opened, because no node is running.
    package struct OpenStore: Sendable {
        package let store: ChunkStore
        package let host: (any ContentHost)?
        package let pins: ManagedPins
        package let audit: any AuditLog
        package let logger: Logger
    }

    /// Runs `body` with the configured store.
    ///
    /// A running node does the work itself. Only if none responds is the store opened in this process; its
    /// lock admits one process at a time.
    static func withStore<Result>(
        _ configuration: NodeConfiguration, _ body: (any StoreAdministration) async throws -> Result
    ) async throws -> Result {
        try await dispatch(
            configuration, running: { try await body($0) },
            offline: { try await body(LocalAdministration($0.store, host: $0.host, pins: $0.pins)) })
    }

    /// Runs `body` with the contents of the configured store, in the same way as `withStore`.
    static func withContents<Result>(
        _ configuration: NodeConfiguration, _ body: (any ContentsAccess) async throws -> Result
    ) async throws -> Result {
        let names = try PinPattern(configuration)
        return try await dispatch(
            configuration, running: { try await body($0) },
            offline: {
                try await body(
                    StoreContents($0.store, host: $0.host, pins: $0.pins, names: names, audit: $0.audit))
            })
    }

    /// Calls `running` if a node responds, and otherwise `offline`.
    /// - Parameter files: the `NodeFiles` that `offline` will install.
    package static func dispatch<Result>(
        _ configuration: NodeConfiguration, isForRestore: Bool = false,
        restoring files: [String: [UInt8]]? = nil,
        running: (NodeClient) async throws -> Result,
        offline: (OpenStore) async throws -> Result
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
            let host = try await Features.openHost(
                HostEnvironment(
                    configuration: configuration, coordinator: coordinator, audit: audit,
                    restoredIdentity: files, logger: { _ in logger }))
            defer { withExtendedLifetime(host) {} }
            let pins = ManagedPins(store, file: folder.managedPins, logger: logger)
            let result = try await offline(
                OpenStore(store: store, host: host, pins: pins, audit: audit, logger: logger))
            await store.close()
            return result
        } catch {
            await store.close()
            throw error
        }
    }
}
