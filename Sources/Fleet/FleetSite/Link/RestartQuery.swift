import FleetModel
import FleetPlan
import Gossip
import Support

/// The question with which the nodes of a site take turns to restart (Sources/Fleet/wire-formats.md).
package enum RestartQuery {
    package static let field = "restart"
    private static let timeout = Duration.seconds(2)

    package static func answer(_ environment: FleetEnvironment) throws -> [UInt8] {
        try JSONCoding.encode(environment.node.linkChannel.status.value.restart)
    }

    /// Asks all other nodes of the site, also those that gossip takes for dead, because they may be restarting.
    static func askNeighbors(_ environment: FleetEnvironment) async -> [NeighborRestart] {
        let ownKey = "\(environment.node.key.id)"
        let keys = (environment.siteKeys ?? []).subtracting([ownKey]).sorted()
        let neighbors = try? await keys.concurrentMap(atOnce: 16) { key in
            let name = environment.members.first { "\($0.node)" == key }?.name
            return NeighborRestart(
                key: key, name: name ?? key, hasPriority: key < ownKey, status: await ask(key, environment))
        }
        return neighbors ?? []
    }

    /// Returns nil if the node does not answer in time.
    private static func ask(_ key: String, _ environment: FleetEnvironment) async -> RestartStatus? {
        guard let node = try? NodeID(parsing: key) else { return nil }
        // The random number keeps the tunnel from repeating an earlier answer. The other fields make release 0.5.0
        // answer with an empty object.
        let query = "\(field)=\(UInt32.random(in: 0...UInt32.max))&neighbor=0&interval=0"
        let answer = OneShot<[UInt8]?>()
        let request = Task {
            answer.fulfil(try? await Uplink.member(node).get(query, limit: 8 << 10, environment))
        }
        defer { request.cancel() }
        let clock = environment.clock
        guard let bytes = try? await answer.value(until: clock.now + timeout, clock: clock.monotonic) else {
            return nil
        }
        return try? JSONCoding.decode(RestartStatus.self, from: bytes)
    }
}
