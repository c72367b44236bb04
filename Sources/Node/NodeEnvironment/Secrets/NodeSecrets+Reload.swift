import ChunkStore
import Logging
import NodeConfig
import OCI
import OCIClient
import Routing
import Support
import Upstream

/// Rereads credentials while the node runs, because timers and orchestrators rotate their files.
extension NodeSecrets {
    /// A dedicated thread, because the files may be on a network share that hangs.
    package static let threads = Result { try BlockingPool(name: "secrets", threads: 1) }

    /// Like `read`, but on a thread that may block.
    package static func readAside(for configuration: NodeConfiguration) async throws -> NodeSecrets {
        try await threads.get().run { try read(for: configuration) }
    }

    /// Returns the node's registry credentials in a form that can be reloaded.
    package static func renewable(
        _ credentials: [RegistryHost: RegistryCredential], _ configuration: NodeConfiguration, logger: Logger
    ) -> RegistryCredentials {
        RegistryCredentials(credentials) {
            await again(logger: logger) { () throws(CommandFailure) in
                try registries(configuration.registry, aws: configuration.aws)
            }
        }
    }

    /// Rereads the credentials for module proxies and checksum databases.
    package static func credentialsAgain(_ configuration: NodeConfiguration, logger: Logger) async
        -> UpstreamCredentials?
    {
        await again(logger: logger) { () throws(CommandFailure) in try credentials(for: configuration) }
    }

    static func parentCredentialsAgain(_ configuration: NodeConfiguration, logger: Logger) async
        -> UpstreamCredentials?
    {
        await again(logger: logger) { () throws(CommandFailure) in try parentCredentials(for: configuration) }
    }

    /// Rereads the outbound proxies and their credentials.
    package static func proxiesAgain(_ settings: UpstreamSettings, logger: Logger) async -> [OutboundProxy]? {
        await again(logger: logger) { () throws(CommandFailure) in try proxies(settings) }
    }

    /// Returns nil if the files cannot be read, since another process may be writing them.
    private static func again<Value: Sendable>(
        logger: Logger, _ read: @escaping @Sendable () throws(CommandFailure) -> Value
    ) async -> Value? {
        do {
            return try await threads.get().run { Result { () throws(CommandFailure) in try read() } }.get()
        } catch {
            logger.warning("credentials were rejected, and reloading their file failed: \(error)")
            return nil
        }
    }
}
