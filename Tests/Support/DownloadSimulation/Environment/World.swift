import Gossip

/// The surroundings that the nodes of one simulation share.
final class World: Sendable {
    let scenario: Scenario
    let time = VirtualTime()
    let journal: Journal
    /// For each node.
    let clocks: [NodeClock]
    let credentials: [ClusterCredentials]
    private let uplinks: [Link]
    /// For each zone, the link over which it receives from the upstream and from other zones.
    private let wanLinks: [Link]

    init(_ scenario: Scenario, isTraced: Bool) throws {
        self.scenario = scenario
        journal = Journal(time: time, isTraced: isTraced)
        clocks = scenario.nodes.indices.map { [time] node in
            let pauses = scenario.faults(.pause, of: node).map(\.period)
            return NodeClock(time: time, pauses: pauses.sorted { $0.lowerBound < $1.lowerBound })
        }
        credentials = try Self.credentials(for: scenario)
        uplinks = scenario.nodes.map { Link(rate: $0.uplink) }
        wanLinks = scenario.sites.map { Link(rate: $0.rate) }
    }

    /// All nodes are trusted, except those that lie.
    private static func credentials(for scenario: Scenario) throws -> [ClusterCredentials] {
        let keys = try scenario.nodes.indices.compactMap {
            try NodeKey(seedBytes: [UInt8](repeating: UInt8($0), count: 32))
        }
        let members = try keys.enumerated().map { node, key in
            StaticMember(
                key: key.id, zone: try Zone("zone\(scenario.nodes[node].zone)"),
                roles: scenario.has(.corruption, .forgery, at: node) ? .untrustedInZone : .trustedInZone)
        }
        guard let secret = try ClusterSecret(bytes: [UInt8](repeating: 1, count: ClusterSecret.byteCount))
        else { preconditionFailure("the secret has the required length") }
        return try keys.map { try ClusterCredentials(key: $0, secret: secret, members: members) }
    }

    func node(_ id: NodeID) -> Int? { credentials.firstIndex { $0.id == id } }

    /// Returns a fault that is in effect now.
    func fault(_ kind: Fault.Kind, of node: Int? = nil) -> Fault? {
        scenario.fault(kind, of: node, at: time.seconds)
    }

    func isDead(_ node: Int) -> Bool { fault(.death, of: node) != nil }

    /// The links that bytes cross from one node to another.
    func links(from sender: Int, to receiver: Int) -> [Link] {
        let isLocal = scenario.nodes[sender].zone == scenario.nodes[receiver].zone
        return isLocal ? [uplinks[sender]] : [uplinks[sender], wanLink(of: receiver)]
    }

    func wanLink(of node: Int) -> Link { wanLinks[scenario.nodes[node].zone] }
}
