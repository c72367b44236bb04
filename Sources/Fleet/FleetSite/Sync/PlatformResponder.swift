import Gossip
import HTTPFront
import PeerExchange
import SiteClients
import Support

/// Tells the other nodes of a site which platforms this node's clients use, so that they can take over those clients.
package struct PlatformResponder: Responder {
    package static let path = "/api/v1/fleet/platforms"

    private let clients: ClientMonitor

    package init(_ clients: ClientMonitor) { self.clients = clients }

    package func respond(to request: Request) -> Answer {
        .now(
            .text(
                .ok, clients.clientPlatforms.joined(separator: "\n"), headers: ["Cache-Control": "no-store"]))
    }

    /// Asks the other nodes of an enrolled site. The last answer of a node that does not respond stays in effect.
    static func askNeighbors(_ environment: FleetEnvironment) async {
        guard let keys = environment.siteKeys, let network = environment.node.cluster?.network else { return }
        for member in environment.members where member.isUp && keys.contains("\(member.node)") {
            guard
                let reply = try? await network.tunnel(
                    TunneledRequest(path), at: member.node, until: .now + .seconds(3)),
                reply.status == 200
            else { continue }
            let names = String(decoding: reply.body.prefix(256), as: UTF8.self).split(separator: "\n")
            environment.node.clients.setPlatforms(names.map(String.init), ofNeighbor: "\(member.node)")
        }
    }
}
