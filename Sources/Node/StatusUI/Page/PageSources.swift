import StatusReport

/// The facts that the pages get from components in higher layers.
package struct PageSources: Sendable {
    package var additions: (any StatusAdditions)?
    /// The site's images and modules, as the status has just counted them.
    package var siteContents: @Sendable () -> [OfflineItem] = { [] }
    /// The fingerprint of the node's TLS key, if its certificate is from the built-in CA.
    package var keyPin: @Sendable () async -> String? = { nil }
    /// Returns seconds since 1970, or nil if the image is not hosted here. The reference is a tag or a digest.
    package var pushTime: @Sendable (_ repository: String, _ reference: String) -> Int64? = { _, _ in nil }
    /// The DNS name and port of the hosted registry.
    package var registryHost: String?
    /// The node's zone, if it is in a cluster.
    package var zone: String?
    /// Returns the time until a parent or an upstream began its last response for a layer or a zip.
    package var responseTime: @Sendable (_ server: String) -> Duration? = { _ in nil }

    package init() {}
}
