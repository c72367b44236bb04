import Upstream

/// The `[aws]` section, which also takes the usual environment variables.
package struct AWSSettings: Sendable, Equatable, CustomStringConvertible {
    package var accessKeyID: String?
    package var secretKeyFile: String?
    package var roleARN: String?
    package var webIdentityTokenFile: String?
    package var stsURL: UpstreamURL?
    /// The instance metadata service, which is asked only if this is set.
    package var metadataURL: UpstreamURL?
    /// The variables that begin with `AWS_`. They may contain secrets.
    package var environment: [String: String] = [:]

    package init() {}

    package var description: String { "[aws]" }
}
