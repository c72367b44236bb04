import FleetModel
import NodeConfig

/// What the operator's settings say about a node's way to its sources. It does not depend on the machine's route.
struct NodeRouting: Codable, Equatable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case audience, sources
        case hasProxy = "has_proxy"
        case hasParent = "has_parent"
    }

    var audience = NodeAudience.machine
    var sources = ContentSources()
    var hasProxy = false
    var hasParent = false
}

extension NodeRouting {
    /// Leaves out the proxy of the environment, because a command does not have the node's.
    init(_ configuration: NodeConfiguration) {
        audience = configuration.audience
        sources = configuration.configuredSources
        hasProxy = configuration.upstream.proxy != nil || configuration.savedProxy != nil
        hasParent = !configuration.upstream.parents.isEmpty
    }
}
