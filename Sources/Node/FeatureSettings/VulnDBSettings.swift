import Upstream

/// The `[vulndb]` section.
package struct VulnDBSettings: Sendable, Equatable {
    package var enabled = false
    /// Nil for the parents, or without any, vuln.go.dev.
    package var url: UpstreamURL?
    /// Zero if the database arrives only in bundles.
    package var refresh = Duration.seconds(6 * 3600)
    package var maxAge = Duration.seconds(30 * 86_400)

    package init() {}
}
