import NodeConfig
import NodeTrust
import OCI
import Routing

/// What the operator's settings say about a node's way to its sources. It does not depend on the machine's route.
struct NodeRouting: Codable, Equatable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case audience, sources
        case hasProxy = "has_proxy"
        case hasParent = "has_parent"
        case hostedNames = "hosted_names"
    }

    var audience = NodeAudience.machine
    var sources = ContentSources()
    var hasProxy = false
    var hasParent = false
    /// The registries that the node's parents host. No mirror of a client's stands for them.
    var hostedNames: [String]?
}

extension NodeRouting {
    /// Leaves out the proxy of the environment, because a command does not have the node's.
    init(_ configuration: NodeConfiguration) {
        audience = configuration.audience
        sources = configuration.configuredSources
        hasProxy = configuration.upstream.proxy != nil || configuration.savedProxy != nil
        hasParent = !configuration.upstream.parents.isEmpty
        let hosted = configuration.inherited.registries.filter(\.isHosted).flatMap { [$0.host] + $0.aliases }
        let names = Set(hosted).union(configuration.inherited.hosts)
        hostedNames = names.isEmpty ? nil : names.map(\.text).sorted()
    }
}
