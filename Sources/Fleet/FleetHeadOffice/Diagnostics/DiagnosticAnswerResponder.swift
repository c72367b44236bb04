import Access
import FleetModel
import FleetSite
import Gossip
import HTTPFront
import Support

/// Takes the answers of sites to diagnostic requests (docs/fleet/reference/http.md).
package struct DiagnosticAnswerResponder: Responder {
    private let fleet: FleetService

    package static func route(_ fleet: FleetService) -> Router.Route {
        Router.Route(
            .exact(DiagnosticRequest.path), about: "POST uploads the answer of a node", Self(fleet: fleet))
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool { method == .post }

    package func respond(to request: Request) -> Answer {
        guard request.method == .post else {
            return .now(.text(.methodNotAllowed, "Method not allowed; use POST.", headers: ["Allow": "POST"]))
        }
        return .later {
            do { return try await record(request) } catch { return .text(.serviceUnavailable, "\(error)") }
        }
    }

    private func record(_ request: Request) async throws -> Response {
        let id = QueryFields(request.query).values("id").first ?? ""
        let access = fleet.environment.access
        let sender: String
        let asked: DiagnosticRequest?
        if let login = access.site(of: request) {
            sender = login.node
            asked = fleet.diagnostics.value.request(id, ofSite: login.site)
        } else if let client = access.clientNode(of: request) {
            sender = "\(client.key)"
            asked = fleet.diagnostics.value.request(id, ofNode: client.key)
        } else {
            return .text(.forbidden, "only an enrolled site or a client node may upload an answer")
        }
        guard asked != nil else { return .text(.notFound, "this site has no such request") }
        request.upload?.admit()
        guard let bytes = try await request.readBody(upTo: DiagnosticAnswer.byteLimit),
            fleet.diagnostics.update({ $0.record(bytes, for: id, from: sender) })
        else {
            return .text(.forbidden, "the answer is too large, or the node that was asked has not signed it")
        }
        return .text(.ok, "ok")
    }
}
