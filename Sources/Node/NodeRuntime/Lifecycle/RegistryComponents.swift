import ChunkStore
import HTTPFront
import Logging
import NodeConfig
import NodeEnvironment
import NodeLogging
import OCIClient
import Prefetch
import ProxyFront
import PullThrough
import Routing
import StatusReport
import Support
import Upstream

/// The components of the registry mirror.
package struct RegistryComponents: Sendable {
    package let client: RegistryClient
    package let responder: RegistryResponder
    package let directory: RegistryDirectory

    /// - Throws: `CommandFailure` naming the configuration key whose files are unusable.
    init(
        _ configuration: NodeConfiguration, secrets: NodeSecrets, accessControls: AccessControls,
        pool: UpstreamPool, over persistent: PersistentComponents
    ) throws(CommandFailure) {
        let (coordinator, metrics) = (persistent.coordinator, persistent.metrics)
        directory = try configuration.registryDirectory(secrets.registries)
        if case .enrolled = configuration.mode.site,
            directory.containerd != nil || configuration.peersContactUnlistedRegistries
        {
            // The site's rule is meant for content from the head office, not for images fetched with pull secrets.
            let usedBeforeJoining = (accessControls.verifiedCredentials.store?.registriesAtStart ?? [])
                .subtracting(configuration.inherited.registries.filter(\.isPrivate).map(\.host.text))
            accessControls.access.requireLogin { [directory] in
                (directory.containerd == nil
                    ? !$0.isShort && directory.upstream($0) == nil : directory.discovered($0) != nil)
                    || usedBeforeJoining.contains($0.text) && directory.upstream($0)?.parents.isEmpty == false
            }
        }
        let logger = persistent.output.logger("registry")
        let direct = persistent.siteNodes.map { [directory] nodes in
            DirectRegistries(
                configuration.directRegistries(secrets.registries), shortNames: directory.shortNames,
                site: DirectRegistries.Site(
                    isDown: { nodes.isDown },
                    waitUntilDown: { try await nodes.selection.wait { _ in nodes.isDown } }))
        }
        do throws(UpstreamClientError) {
            client = try RegistryClient(
                directory.upstreams.filter { $0.hosted == nil }, parents: configuration.parentsForOthers,
                credentials: NodeSecrets.renewable(secrets.registries, configuration, logger: logger),
                directory: directory, containerdLogins: persistent.containerdLogins, direct: direct,
                pool: pool,
                metrics: metrics.registries,
                upstreamMetrics: metrics.upstreams, logger: logger)
        } catch {
            throw CommandFailure(.configuration, "registry.upstream: \(error)")
        }
        var settings = RegistryServerSettings()
        if let containerd = configuration.registry.containerdHosts {
            for warning in containerd.warnings { logger.warning("registry.containerd_hosts: \(warning)") }
            settings.localAddresses = NetworkInterfaces.addresses
        }
        settings.missFor = configuration.registry.missFor
        settings.missForAtLeast = NodeConfiguration.shortestMiss
        settings.servesWhenRefused = configuration.registry.servesWhenRefused
        settings.fillLimit = configuration.registry.fillLimit
        settings.pushCredentials = DataDirectory(configuration.node.dataDirectory).pushCredentials
        settings.loginRegistries = configuration.loginRegistries(
            hasAccounts: configuration.access.credentialsFile != nil || !configuration.registry.hosted.isEmpty
                || !secrets.access.users.isEmpty || !secrets.access.tokens.isEmpty
                || !configuration.access.identity.providers.isEmpty)
        responder = RegistryResponder(
            directory: directory, source: client, coordinator: coordinator, access: accessControls.access,
            policy: accessControls.policy, verifiedCredentials: accessControls.verifiedCredentials,
            settings: settings, audit: persistent.audit, failures: persistent.failures,
            deltas: persistent.deltas,
            host: persistent.host?.imageHost(source: client, settings: settings, logger: logger),
            pulls: configuration.observesPulls ? persistent.completer.pulls : nil,
            tags: persistent.releasedTags,
            logger: logger)
        coordinator.store.keepPinnedImagesWhole()
    }

    package func routes(behind gate: NameGate?) -> [Router.Route] {
        let gated: any Responder = gate ?? responder
        let front: any Responder = LegacyBranchResponder(gated, directory: directory) ?? gated
        return [
            Router.Route(.exact("/v2"), about: "container registry", front),
            Router.Route(.prefix("/v2/"), about: "container registry", front),
        ]
    }
}
