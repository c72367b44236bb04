import Access
import GoModule
import NodeConfig
import NodeEnvironment
import OCI
import Routing

/// Provides the setup information for clients, filtered to what the access rules let each caller use
/// (docs/reference/clients.md).
package struct ClientSetupProvider: Sendable {
    package enum Part {
        case registry(RegistryUpstream)
        case hostedRegistry(RegistryHost)
        case privateModules(ModulePattern)
        case sumDatabase(SumDBSettings)
    }

    package let authority: String?
    private let site: ClientSetupInfo.Site?
    private let configuration: NodeConfiguration
    /// The non-public registries for which the node has credentials, and the names of such checksum
    /// databases.
    private let closedRegistries: Set<RegistryHost>
    private let closedDatabases: Set<String>

    package init(_ configuration: NodeConfiguration, secrets: NodeSecrets) throws {
        (self.configuration, authority) = (configuration, configuration.builtInAuthority)
        site = configuration.clientSite
        // The names of the well-known public registries are not secret.
        let known = Set(PublicRegistries.all.map(\.upstream.host))
        closedRegistries = Set(
            configuration.registry.entries.map(\.upstream).filter {
                !known.contains($0.host)
                    && (secrets.registries[$0.host] != nil || $0.clientCertificateFile != nil)
            }.map(\.host))
        closedDatabases = Set(
            try configuration.sumDatabases(secrets.credentials).filter(\.isPrivate).map(\.name))
    }

    package func metadata(for scope: AccessScope) -> ClientSetupInfo {
        var facts = configuration.clientFacts { part in
            switch part {
            case .registry(let upstream):
                scope.gives(closedRegistries.contains(upstream.host) ? .private : .public, of: upstream.host)
            case .hostedRegistry(let host): scope.gives(.private, of: host)
            case .privateModules(let pattern): scope.gives(.private, of: pattern)
            case .sumDatabase(let database):
                !closedDatabases.contains(database.name)
                    || database.patterns.patterns.contains { scope.gives(.private, of: $0) }
            }
        }
        (facts.authority, facts.site) = (authority, site)
        return facts
    }
}
