import Logging
import NodeConfig
import NodeEnvironment
import Replication
import Webhooks

extension WebhookService {
    /// Creates the service that queues an event for each change to `content` from now on.
    @discardableResult
    package static func observing(
        _ content: ReplicatedContent, _ configuration: NodeConfiguration, logger: Logger
    )
        -> WebhookService
    {
        let service = WebhookService(
            configuration.webhooks, directory: DataDirectory(configuration.node.dataDirectory).webhooks,
            node: configuration.node.shownName, logger: logger)
        content.onChange { await service.record($0, by: $1) }
        return service
    }
}
