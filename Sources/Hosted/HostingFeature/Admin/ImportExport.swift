import Bundles
import ChunkStore
import DeltaTransfer
import GoProxyCore
import Gossip
import HostingConfig  // keep
import Logging
import NodeConfig
import NodeEnvironment
import PullThrough
import StatusReport
import Support
import Upstream

/// The importer and exporter of one store.
package struct ImportExport: Sendable {
    let importer: Importer
    let exporter: Exporter
    package let key: NodeKey
    /// Makes a running node use what was imported, and returns the reasons for anything that it refuses.
    var applyImport: @Sendable () async -> [String] = { [] }

    /// - Parameters:
    ///   - sums: the checksum databases of this store. A running node passes the ones it serves from, so that
    ///     they see imported records.
    ///   - unverified: a running node's content that still awaits verification against its checksum database.
    init(
        _ configuration: NodeConfiguration, store: ChunkStore, sums: SumDBs, unverified: UnverifiedContent?,
        deltas: DeltaService, key: NodeKey, audit: any AuditLog, logger: Logger
    ) throws(CommandFailure) {
        self.key = key
        let registries = try configuration.registryDirectory()
        exporter = Exporter(store: store, sums: sums, registries: registries, deltas: deltas)
        importer = Importer(
            store: store,
            modules: ModuleImporter(
                store: store, sums: sums, privateModules: configuration.privateModules,
                unverified: unverified,
                audit: audit, logger: logger),
            sums: sums, registries: registries, trusted: [key.id] + configuration.import.trustedKeys,
            deltas: deltas, audit: audit)
    }

    /// Creates an instance for a store that no node has open. It contacts no upstream.
    package static func offline(
        _ configuration: NodeConfiguration, store: ChunkStore, key: NodeKey, audit: any AuditLog,
        logger: Logger
    ) async throws -> ImportExport {
        let metrics = Metrics()
        let sums = try await SumDBs(
            try configuration.sumdbs.map { try $0.database },
            coordinator: FetchCoordinator(
                store: store, metrics: metrics.content, audit: audit, logger: logger),
            pool: UpstreamPool(transport: NoTransport(), metrics: metrics.upstreams, logger: logger),
            audit: audit,
            logger: logger)
        let deltas = DeltaService(
            directory: DataDirectory(configuration.node.dataDirectory).deltas,
            settings: configuration.deltaSettings,
            limits: .ofThisMachine, store: store, peers: nil, metrics: metrics.deltas, logger: logger)
        return try ImportExport(
            configuration, store: store, sums: sums, unverified: nil, deltas: deltas, key: key, audit: audit,
            logger: logger)
    }
}

/// An upstream transport that fails every request, for a process that must stay offline.
private struct NoTransport: UpstreamTransport {
    func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
        throw .unreachable(
            upstream: "\(request.url.origin)",
            reason: "the node is not running, so this command works offline; start the node and try again"
        )
    }
}
