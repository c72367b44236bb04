import FleetSite
import Gossip
import HTTPFront
import PeerExchange
import Support
import Upstream

/// Serves the fleet's state to another head office node, and passes its other requests on.
struct ReplicaResponder: Responder {
    let replicator: FleetReplicator
    let peer: NodeID
    let next: any Responder

    func respond(to request: Request) -> Answer {
        guard request.target == FleetReplicator.path else { return next.respond(to: request) }
        return .later {
            do {
                let bytes = try await replicator.response(
                    to: request.query ?? "", from: peer, continues: request.headers["Range"] != nil)
                return Response(status: .ok, headers: [:], body: .array(bytes))
            } catch {
                return .text(.internalServerError, "\(error)")
            }
        }
    }
}

extension FleetService {
    /// Adds the replication route to a member's routes if it and this node are both head office nodes.
    package func responder(for peer: PeerIdentity, over routes: any Responder) -> any Responder {
        guard peer.roles.contains(.headOffice), environment.hasHeadOfficeRoles else { return routes }
        return ReplicaResponder(replicator: replicator, peer: peer.id, next: routes)
    }
}
