import Gossip
import Support

/// The result of taking over a neighbor's answer for a name.
package enum NameAdoption: Sendable, Equatable {
    case stored
    case alreadySame
    /// This node's answer is newer, or is pinned, imported or hosted.
    case ownIsNewer
    case orderUnknown
    case notTrusted
    /// The neighbor's image cannot be pulled yet, and this node's can. A later attempt may succeed.
    case incomplete
    case failed(String)
}

extension FetchCoordinator {
    /// Takes over a neighbor's answer for a name, with its body, under the same rules as during an outage. Sends
    /// no request to an upstream.
    /// - Parameter name: a mutable name, or the name of a "not found" entry.
    package func adopt(_ name: ReferenceName, from node: NodeID, names: SharedNames) async -> NameAdoption {
        .failed("\(name) cannot be copied")
    }
}
