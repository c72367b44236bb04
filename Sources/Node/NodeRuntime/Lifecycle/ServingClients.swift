import Access
import Bandwidth
import GoGit
import NIOPosix
import NodeConfig
import NodeEnvironment
import NodeLogging
import Support
import Upstream

/// The components of one configuration that own connections and threads. They must be closed when no longer
/// in use.
package struct ServingClients: Sendable {
    package let client: HTTPUpstreamClient
    private let http: any UpstreamTransport
    package let git: GitModules?
    package let accessControls: AccessControls

    /// The transport for upstream requests.
    package var transport: any UpstreamTransport { git ?? http }

    /// - Parameter verifiedCredentials: client credentials that have already been verified.
    /// - Throws: `CommandFailure` with the remedy. Nothing is left open.
    init(
        _ configuration: NodeConfiguration, secrets: NodeSecrets, commandSecret: String,
        logins: SessionTokenIssuer,
        output: LogOutput, link: LinkBytes,
        verifiedCredentials: VerifiedCredentialCache? = nil
    ) async throws {
        accessControls = try AccessControls(
            configuration, secrets: secrets, commandSecret: commandSecret, logins: logins,
            verifiedCredentials: verifiedCredentials,
            output: output)
        let logger = output.logger("upstream")
        var settings = configuration.upstreamConfiguration(secrets, version: Version.text)
        settings.link = link
        settings.parents = Set(configuration.parents.map(\.base.origin))
        settings.rereadCredentials = { await NodeSecrets.credentialsAgain(configuration, logger: logger) }
        settings.rereadProxies = {
            await NodeSecrets.proxiesAgain(configuration.upstream.forOwnSources, logger: logger)
        }
        var opened: HTTPUpstreamClient?
        do {
            let client = try HTTPUpstreamClient(
                settings, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
            opened = client
            http = try HeadOfficeRoute.transport(
                around: client, settings, configuration, secrets, logger: logger)
            self.client = client
        } catch {
            try? await opened?.shutdown()
            await accessControls.close()
            throw CommandFailure(.configuration, "upstream.ca_files: \(error)")
        }
        git = configuration.gitModules(DataDirectory(configuration.node.dataDirectory)).map { [http] in
            var settings = $0
            settings.connection = GitConnection(
                caFiles: configuration.upstream.forOwnSources.caFiles, proxies: secrets.proxies)
            return GitModules(settings, http: http, logger: output.logger("git"))
        }
    }

    package func close() async {
        await git?.close()
        try? await client.shutdown()
        await accessControls.close()
    }
}
