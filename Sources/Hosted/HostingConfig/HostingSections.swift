import NodeConfig
import ObjectStorage
import Webhooks

/// The sections that hosting adds to the configuration.
package enum HostingSections {
    package static let all: [any AddedSection.Type] = [
        BucketSettings.self, WebhookSettings.self, ImportSettings.self,
    ]
}

extension NodeConfiguration {
    package var bucket: BucketSettings { self[BucketSettings.self] }
    package var webhooks: [WebhookEndpoint] { self[WebhookSettings.self].endpoints }
    package var `import`: ImportSettings { self[ImportSettings.self] }
}
