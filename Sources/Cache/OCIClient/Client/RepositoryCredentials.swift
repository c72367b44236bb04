import Logging
import OCI
import Routing
import Support
import Synchronization
import Upstream

/// The node's current credentials for each registry, reloadable from their files.
public typealias RegistryCredentials = Reloadable<[RegistryHost: RegistryCredential]>

/// The node's credentials for the repositories of one registry. If credentials are rejected, their files are
/// reloaded.
package final class RepositoryCredentials: Sendable {
    /// The credentials from one load of the files.
    private struct Page {
        let credential: RegistryCredential?
        let general: RegistryCredentialProvider
        /// Overrides for the repositories at or below a path, with the longest path first.
        let narrower: [(path: String, logins: RegistryCredentialProvider)]

        init(
            _ credential: RegistryCredential?, at registry: RegistryHost, transport: any UpstreamTransport,
            logger: Logger
        ) {
            self.credential = credential
            var (general, narrow) = (credential, [String: RegistryCredential]())
            if case .byPath(let paths, let otherwise) = credential { (general, narrow) = (otherwise, paths) }
            func provider(_ credential: RegistryCredential?) -> RegistryCredentialProvider {
                RegistryCredentialProvider(credential, at: registry, transport: transport, logger: logger)
            }
            self.general = provider(general)
            narrower = narrow.sorted { ($0.key.utf8.count, $0.key) > ($1.key.utf8.count, $1.key) }
                .map { ($0.key, provider($0.value)) }
        }
    }

    private let registry: RegistryHost
    /// Nil if the credentials never change after startup.
    private let files: RegistryCredentials?
    private let transport: any UpstreamTransport
    private let logger: Logger
    private let page: Mutex<Page>

    init(
        _ credential: RegistryCredential?, at registry: RegistryHost, files: RegistryCredentials?,
        transport: any UpstreamTransport, logger: Logger
    ) {
        (self.registry, self.files, self.transport, self.logger) = (registry, files, transport, logger)
        page = Mutex(Page(credential, at: registry, transport: transport, logger: logger))
    }

    /// The credentials for the registry as a whole.
    var general: RegistryCredentialProvider { page.withLock { $0.general } }

    func logins(for repository: RepositoryName) -> RegistryCredentialProvider {
        page.withLock { page in
            page.narrower.first { "\(repository)/".hasPrefix($0.path + "/") }?.logins ?? page.general
        }
    }

    /// Returns the credentials to try after `refused` was rejected, or nil if there are no others.
    /// - Parameter status: the HTTP status of the rejection.
    package func login(
        after refused: ResolvedCredential?, status: Int, for repository: RepositoryName
    ) async -> ResolvedCredential? {
        if let refused { logins(for: repository).refused(refused, isSure: status == 401) }
        if let files {
            let known = files.current
            let now = await files.renewed(known) ?? known
            page.withLock { page in
                guard page.credential != now[registry] else { return }
                page = Page(now[registry], at: registry, transport: transport, logger: logger)
                logger.notice("reloaded the credentials for \(registry) from their file")
            }
        }
        let login = await logins(for: repository).own()
        return login == refused ? nil : login
    }
}
