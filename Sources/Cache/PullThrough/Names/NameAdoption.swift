import ChunkStore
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
        let name = NegativeEntryNames.subject(of: name) ?? name
        guard let subject = names.stated(name)?.copy(of: name, in: self),
            let resolver = NameResolver(subject, in: self, copyingFrom: PeerName(node))
        else { return .failed("\(name) is not a name that peers resolve") }
        switch await StoreUse.unrecorded({ await resolver.resolve() }) {
        case .found(_, let isStored), .notFound(_, let isStored):
            return isStored ? .stored : .failed("\(name) has changed meanwhile, or cannot be stored")
        case .unchanged(let reason): return reason
        case .untrusted: return .notTrusted
        }
    }
}
