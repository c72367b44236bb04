import Access
import HostedLog
import Logging
import OCI
import OCIClient
import ProxyFront
import RegistryCore
import Replication
import Routing
import StatusReport
import Support

/// The push queue and the hosted repositories under one configuration.
package final class HostedImages: ImageHost {
    let service: HostingService
    /// The pushes queued for upstream registries, including those accepted under an earlier configuration.
    let queue: PushQueue
    private let logger: Logger

    /// - Parameter source: the upstream registries.
    package init(
        _ service: HostingService, source: any RegistrySource, settings: RegistryServerSettings,
        logger: Logger
    ) {
        self.service = service
        self.logger = logger
        let connections = source as? any RegistryConnections
        queue = PushQueue(
            source: source, connection: { connections?.connection(to: $0) }, coordinator: service.coordinator,
            logins: PushCredentialStore(path: settings.pushCredentials), backlog: service.uploads.backlog,
            deltas: service.deltas, audit: service.audit, logger: logger)
    }

    package var pushes: [String: NodeStatus.Registry.Pushes] { queue.states }

    package func isWaiting(_ name: ReferenceName) async -> Bool { await queue.isWaiting(name) }

    package func deliverPushes() async { await queue.run() }

    package func isEmptied(_ repository: Repository) -> Bool {
        let hosted = service.content.hosted
        let group = HostedGroup(repository)
        return hosted.tables.registry(of: group) != nil && !hosted.read { $0.uses.isUsed(by: group) }
    }

    package func endpoint(
        directory: RegistryDirectory, manifestStore: ManifestStore, rights: RepositoryAccess,
        pushers: VerifiedCredentialCache
    ) -> (any HostedEndpoint)? {
        guard directory.upstreams.contains(where: { $0.pushRegistry != nil }) else { return nil }
        return PushEndpoint(
            directory: directory, manifestStore: manifestStore, rights: rights, pushers: pushers,
            service: service, pushes: queue, audit: service.audit, logger: logger)
    }
}
