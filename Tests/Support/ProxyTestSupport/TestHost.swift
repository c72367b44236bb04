import GoProxyCore
import Logging
import OCIClient
import PeerExchange
import ProxyFront
import PullThrough
import Support

/// The hosted content of a test node. The tests of hosting provide it, and all other nodes are plain caches.
protocol TestHost: Sendable {
    typealias Opener = @Sendable (FetchCoordinator, any AuditLog, Logger) async throws -> any TestHost

    var sharedNames: any NameSharing { get }
    func imageHost(source: any RegistrySource, settings: RegistryServerSettings, logger: Logger)
        -> any ImageHost
    func moduleHost(storingWith intake: ModuleImporter) -> any ModuleHost
    func answer(_ request: [UInt8], from peer: PeerName) async -> PeerReply
}
