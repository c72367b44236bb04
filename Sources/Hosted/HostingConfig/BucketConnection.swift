import BucketStore
import Logging
import NIOPosix
import NodeConfig
import NodeEnvironment
import ObjectStorage
import Support
import Upstream

/// A bucket with its own HTTP client, which uses the upstreams' proxy and CAs but not their bandwidth limit.
package final class BucketConnection: Sendable {
    package let store: BucketStore
    private let client: HTTPUpstreamClient

    /// Returns nil if there is no location.
    package init?(
        _ location: BucketLocation?, _ configuration: NodeConfiguration, identity: BucketIdentity? = nil,
        logger: Logger, version: String
    )
        throws(CommandFailure)
    {
        guard let location else { return nil }
        try NodeSecrets.check(configuration.aws)
        var settings = HTTPUpstreamClient.Configuration(
            redirects: RedirectPolicy(configured: [], onlyRedirectHosts: true))
        let upstream = configuration.upstream.forOwnSources
        settings.proxies = try NodeSecrets.proxies(upstream)
        (settings.certificateAuthorities, settings.userAgent) = (upstream.caFiles, "edgenode/\(version)")
        do {
            client = try HTTPUpstreamClient(
                settings, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
        } catch {
            throw CommandFailure(.configuration, "upstream.ca_files: \(error)")
        }
        store = BucketStore(
            Bucket(location, configuration.bucket, aws: configuration.aws, transport: client),
            identity: identity, logger: logger)
    }

    deinit { Task { [client] in try? await client.shutdown() } }
}
