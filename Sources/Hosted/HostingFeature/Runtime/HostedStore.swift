import BucketStore
import GoProxyCore
import Holds
import Hosting
import HostingConfig  // keep
import Logging
import NodeEnvironment
import NodeRuntime
import OCIClient
import PeerExchange
import Problems
import ProxyFront
import PullThrough
import Replication
import StatusReport
import Support
import Webhooks

/// The hosted content in an open store, with its bucket and its webhooks.
package final class HostedStore: ContentHost {
    package let service: HostingService
    let webhooks: WebhookService
    let health: HostedHealthMonitor
    /// Nil unless the bucket also keeps cached layers.
    let bucketCache: BucketCache?
    private let bucket: BucketConnection?

    /// - Throws: `CommandFailure` with the remedy.
    init(_ environment: HostEnvironment) async throws {
        let configuration = environment.configuration
        let coordinator = environment.coordinator
        let folder = DataDirectory(configuration.node.dataDirectory)
        let identity =
            try environment.restoredIdentity.flatMap { try BucketIdentity.load(configuration, restoring: $0) }
            ?? BucketIdentity.load(configuration, from: folder)
        bucket = try BucketConnection(
            configuration.bucket.location, configuration, identity: identity,
            logger: environment.logger("bucket"), version: Version.text)
        // Loading the bucket's identity may have created the key.
        let node = environment.node ?? (try? IdentityFiles(folder).loadKey())?.id
        let isCaching = !environment.isCommand && configuration.bucket.cacheFor > .zero
        bucketCache = isCaching ? bucket.map { BucketCache($0.store, store: coordinator.store) } : nil
        coordinator.secondTier = bucketCache
        do {
            service = try await HostingService(
                configuration.hostedTables(of: node), bucket: bucket?.store,
                coordinator: coordinator,
                deltas: environment.deltas, audit: environment.audit, logger: environment.logger("hosting"))
        } catch  where !environment.isCommand {
            throw CommandFailure(opening: folder, error)
        }
        // The node delivers a command's events at its next start.
        webhooks = WebhookService.observing(
            service.content, configuration, logger: environment.logger("webhooks"))
        health = HostedHealthMonitor(
            service.content, configuration: configuration, cluster: environment.cluster,
            logger: environment.logger("hosting"))
    }

    /// Returns the hosted content of a node whose program has installed `HostingFeature`.
    package static func of(_ persistent: PersistentComponents) -> HostedStore { of(persistent.host) }

    package static func of(_ host: (any ContentHost)?) -> HostedStore {
        guard let host = host as? HostedStore else {
            preconditionFailure("the program has not installed HostingFeature")
        }
        return host
    }

    package var content: ReplicatedContent { service.content }

    package func imageHost(source: any RegistrySource, settings: RegistryServerSettings, logger: Logger)
        -> any ImageHost
    {
        HostedImages(service, source: source, settings: settings, logger: logger)
    }

    package func moduleHost(storingWith intake: ModuleImporter) -> any ModuleHost {
        ModulePublisher(intake, content: content, clock: service.clock)
    }

    package var sharedNames: any NameSharing { ReplicationDocuments() }

    package func answer(_ request: [UInt8], from peer: PeerName) async -> PeerReply {
        await content.answer(request, from: peer)
    }

    package func hasModule(where matches: (String) -> Bool) -> Bool {
        content.hosted.hasModule(where: matches)
    }

    package func observeModules(_ observer: @escaping @Sendable () -> Void) {
        content.hosted.observeModules(observer)
    }

    package func setUses(_ patterns: Set<String>, by owner: HoldOwner) async throws {
        try await content.setUses(patterns, by: owner)
    }

    package func isOriginal(_ digest: Digest, names: [ReferenceName]) -> Bool {
        content.isOriginal(digest, names: names)
    }

    package func events(ofCorrupt digest: Digest, reason: String, names: [ReferenceName]) async -> [Problem] {
        await content.events(ofCorrupt: digest, reason: reason, names: names)
    }

    package var checks: [NodeStatus.Check] { content.bucket?.checks ?? [] }

    package func report() async -> HostedReport { await health.report() }
}
