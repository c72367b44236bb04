import Gossip
import Problems

/// The problems of cloned machines. Gossip raises the alarm, and forgets a clone after ten minutes without a trace of it.
private enum SharedKeys {
    /// - Parameters:
    ///   - own: the addresses at which other machines use this node's key.
    ///   - peers: each peer's key, and its addresses if two machines use it.
    static func problems(own: [String], peers: [(key: String, addresses: [String])]) -> [Problem] {
        func list(_ addresses: [String]) -> String { Set(addresses).sorted().joined(separator: " and ") }
        let ofPeers = peers.filter { !$0.addresses.isEmpty }.map { peer in
            Problem(.peerKeyShared, subject: peer.key, ["addresses": list(peer.addresses)])
        }
        return own.isEmpty ? ofPeers : [Problem(.nodeKeyShared, ["addresses": list(own)])] + ofPeers
    }
}

extension ClusterRuntime {
    package var sharedKeyProblems: [Problem] {
        let cloned = gossip.members.filter { !$0.keyPlaces.isEmpty }
        return SharedKeys.problems(
            own: gossip.ownKeyPlaces.map(\.description),
            peers: cloned.map { ($0.node.description, $0.keyPlaces.map(\.description)) })
    }
}

extension ClusterSummary {
    package var sharedKeyProblems: [Problem] {
        SharedKeys.problems(own: ownKeyPlaces ?? [], peers: peers.map { ($0.node, $0.keyPlaces ?? []) })
    }
}
