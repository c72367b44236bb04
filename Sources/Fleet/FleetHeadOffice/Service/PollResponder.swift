import FleetModel
import FleetSite
import Gossip
import HTTPFront
import Support

/// Serves the long polls of sites. It needs no login, because a ticket stands for that of the report that it was issued for.
struct PollResponder: Responder {
    let fleet: FleetService

    func respond(to request: Request) -> Answer {
        guard request.method == .get else {
            return .now(.text(.methodNotAllowed, "only GET is allowed", headers: ["Allow": "GET"]))
        }
        let fields = QueryFields(request.query)
        let parsed: PollRequest
        do { parsed = try PollRequest { fields.values($0).first } } catch {
            return .now(.text(Status(422), "invalid poll: \(error)"))
        }
        return .later {
            // A task keeps its largest stack until it ends, which would cost 10 kB for each waiting site.
            var poll = await Task { await fleet.sessions.begin(parsed) }.value
            if let node = poll?.node, !fleet.reserveConnection(of: request, for: node) { poll = nil }
            return await PollResponse.make(poll, for: request)
        }
    }
}

extension FleetService {
    /// Takes an enrolled node's connection out of the limits for clients. Other nodes stay within them, because anyone can
    /// make up keys.
    /// - Returns: false if there is no room for the node to wait.
    func reserveConnection(of request: Request, for node: NodeID) -> Bool {
        let key = "\(node)"
        guard environment.inventory.site(ofNode: key) != nil else { return true }
        return request.connection?.reserve(for: key) ?? true
    }
}
