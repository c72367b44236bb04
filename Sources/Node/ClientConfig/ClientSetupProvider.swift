import Access
import AutoTLS
import GoModule
import NodeConfig
import NodeEnvironment
import NodeTrust
import OCI
import Routing
import Support

/// Provides the setup information for clients, filtered to what the access rules let each caller use
/// (docs/clients.md).
package struct ClientSetupProvider: Sendable {
    package enum Part {
        case registry(RegistryUpstream)
        case parentRegistry(NameTable.Registry)
        case privateModules(ModulePattern)
        case sumDatabase(SumDBSettings)
    }

    /// The names of the well-known public registries are not secret.
    private static let wellKnown = Set(PublicRegistries.all.map(\.upstream.host))

    /// Asks the parents for their names, and returns those that the node then knows.
    package var fetchNames: (@Sendable () async -> NameTable)?
    package var removals: (any RemovalObserver)?
    package let authority: String?
    private let registryAuthority: String?
    private let site: ClientSetupInfo.Site?
    private var configuration: NodeConfiguration
    /// Blocks.
    var earlierAuthorities: String { configuration.tlsDirectory.earlierAuthorities }
    /// The non-public registries for which the node has credentials, and the names of such checksum
    /// databases.
    private let closedRegistries: Set<RegistryHost>
    private let closedDatabases: Set<String>

    package init(_ configuration: NodeConfiguration, secrets: NodeSecrets) throws {
        (self.configuration, authority) = (configuration, configuration.builtInAuthority)
        site = configuration.clientSite
        registryAuthority = RegistryAuthority(configuration.tlsDirectory)?.pem
        closedRegistries = Set(
            configuration.registry.entries.map(\.upstream).filter {
                !Self.wellKnown.contains($0.host)
                    && (secrets.registries[$0.host] != nil || $0.clientCertificateFile != nil)
            }.map(\.host))
        closedDatabases = Set(
            try configuration.sumDatabases(secrets.credentials).filter(\.isPrivate).map(\.name))
    }

    /// Returns the provider once it knows the head office's names, for which a new node waits a few seconds.
    /// - Throws: `CommandFailure.unavailable` if they are still unknown.
    package func withParentNames() async throws(CommandFailure) -> ClientSetupProvider {
        guard configuration.lacksHeadOfficeNames || configuration.awaitsFirstModule else { return self }
        var provider = self
        let deadline = ContinuousClock.now + .seconds(5)
        while let names = await fetchNames?() {
            provider.configuration.inherited = names
            guard names.isUnknown, ContinuousClock.now < deadline,
                (try? await Task.sleep(for: .milliseconds(200))) != nil
            else { break }
        }
        try provider.configuration.checkHeadOfficeNames()
        return provider
    }

    /// Nil unless the node is enrolled.
    var membership: SiteMembership? { configuration.enrollment.map { SiteMembership($0, removals) } }

    func takeRemovalNotice(_ proof: String, from address: String) {
        guard let enrollment = configuration.enrollment else { return }
        removals?.takeNotice(proof, from: address, to: enrollment)
    }

    func buildURL(for url: String) -> String {
        configuration.buildURL(for: url, hasBuiltInCA: authority != nil)
    }

    package func metadata(for scope: AccessScope) -> ClientSetupInfo {
        var facts = configuration.clientFacts { part in
            switch part {
            case .registry(let upstream):
                scope.gives(closedRegistries.contains(upstream.host) ? .private : .public, of: upstream.host)
            case .parentRegistry(let entry):
                scope.gives(
                    entry.isPrivate && !Self.wellKnown.contains(entry.host) ? .private : .public,
                    of: entry.host)
            case .privateModules(let pattern): scope.gives(.private, of: pattern)
            case .sumDatabase(let database):
                !closedDatabases.contains(database.name)
                    || database.patterns.patterns.contains { scope.gives(.private, of: $0) }
            }
        }
        (facts.authority, facts.site) = (authority, site)
        facts.registryAuthority = registryAuthority
        return facts
    }
}

extension NodeConfiguration {
    package var lacksHeadOfficeNames: Bool { siteProfile != nil && inherited.isUnknown }

    /// Whether a module that is published to this node would change the clients' settings.
    package var awaitsFirstModule: Bool {
        go.onlyHosted.contains(where: inherited.unpublishedModules.contains)
    }

    /// - Throws: `CommandFailure.unavailable` if client settings would omit the head office's registries and modules.
    package func checkHeadOfficeNames() throws(CommandFailure) {
        guard lacksHeadOfficeNames else { return }
        throw CommandFailure(
            .unavailable,
            "the node has not yet learned the head office's registries and modules, so the settings would be incomplete; "
                + "try again once it runs and has reached the head office (on the node: sudo edgenode doctor)"
        )
    }
}
