import Backup
import NodeCommands
import NodeConfig
import NodeEnvironment
import Support

extension StoreAccess {
    /// Runs `body` with the bundles and hosted content of the configured store, in the same way as `withStore`.
    static func withHostedStore<Result>(
        _ configuration: NodeConfiguration, _ body: (any HostedAdministration) async throws -> Result
    ) async throws -> Result {
        try await dispatch(
            configuration, running: { try await body($0) },
            offline: { open in
                let administration = LocalHostedAdministration(HostedStore.of(open.host).service) {
                    try await ImportExport.offline(
                        configuration, store: open.store,
                        key: try DataDirectory(configuration.node.dataDirectory).loadOrCreateKey(),
                        audit: open.audit, logger: open.logger)
                }
                return try await body(administration)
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
            offline: {
                try await body(
                    LocalBackupNode(HostedStore.of($0.host).service, pins: $0.pins, audit: $0.audit))
            })
    }
}
