import Access
import ContainerdConfig
import NodeConfig
import OCI
import OCIClient
import Prefetch
import ProxyFront
import Synchronization
import Upstream
import Workloads

extension ServingComponents {
    /// Fetches through the endpoints of this configuration.
    package var prefetcher: Prefetcher {
        Prefetcher(
            persistent.store, content: content, directory: parser.directory,
            platforms: configuration.provided.platforms)
    }

    /// Keeps the images of `[keep]` and the vulnerability database until the task is canceled.
    package func keep() async {
        let keeper = persistent.keeper
        let settings = configuration.keep
        persistent.contentPolicy.connect(self.prefetcher)
        async let database: Void = persistent.contentPolicy.mirror.run(
            configuration.vulndb, parents: configuration.parents, transport: transport, pins: persistent.pins)
        let logger = persistent.output.logger("keep")
        async let logins: Void? = LoginsFile.current?.follow(persistent.containerdLogins, logger: logger) {
            await keeper.credentialsChanged()
        }
        let secrets = PullSecrets(settings)
        var prefetcher = self.prefetcher
        prefetcher.content = content(for: keeper, secrets: secrets)
        // The files are read at every interval.
        let logged = Mutex(Set<String>())
        await keeper.waitForContainerd(logger: logger)
        await keeper.run(settings, prefetcher: prefetcher, pullSecrets: secrets) {
            [content = prefetcher.content] in
            try await settings.images(parser, content: content) { warning in
                if logged.withLock({ $0.insert(warning).inserted }) {
                    logger.warning("keep.images: \(warning)")
                }
            }
        }
        await database
        await logins
    }

    /// Returns the content service of `[keep]`, which fetches with pull secrets (docs/kubernetes.md).
    private func content(for keeper: ImageKeeper, secrets: PullSecrets) -> LocalContentService {
        let (access, reusable) = (
            clients.accessControls.access, clients.accessControls.verifiedCredentials.reusable
        )
        let retry: @Sendable () -> Void = { Task { await keeper.credentialsChanged() } }
        reusable.collect(onChange: configuration.keep.reusesCredentials ? retry : nil)
        var content = self.content
        content.pullSecrets = { [client = registry.client] repository in
            let named = secrets.credentials(for: repository)
            let machine = client.containerdCredential(for: repository.registry, provenBy: nil)
            let reused = [machine].compactMap(\.self) + reusable.credentials(at: repository.registry)
            // A client's credentials must not fetch content that a rule would serve to other clients.
            if reused.isEmpty || access.servesAnyClient(.repository(repository), isPrivate: true) {
                return named
            }
            return named + reused
        }
        return content
    }
}
