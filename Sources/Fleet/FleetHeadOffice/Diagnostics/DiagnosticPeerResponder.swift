import FleetModel
import FleetPlan
import FleetSite
import Gossip
import HTTPFront
import Support
import Upstream

/// Queues the diagnostic requests of another head office node, and returns their progress: a byte for the stage, and
/// then the answer.
package struct DiagnosticPeerResponder: Responder {
    private static let path = "/api/v1/fleet/diagnostics/peer"

    private let fleet: FleetService

    /// Returns the routes for cluster members: this one, and the one for a site's neighbors.
    package static func memberRoutes(_ fleet: FleetService) -> [Router.Route] {
        [
            Router.Route(
                .exact(DiagnosticPeerResponder.path), about: "diagnostic requests of head office nodes",
                Self(fleet: fleet)),
            Router.Route(
                .exact(DiagnosticRequest.path), about: "diagnostic requests that a neighbor passes on",
                fleet.site.diagnostics),
        ]
    }

    package func respond(to request: Request) -> Answer {
        let fields = QueryFields(request.query)
        let bytes = fields.values("request").first.flatMap { Base64URL.decode($0) }
        guard let asked = try? DiagnosticRequest(parsing: bytes ?? []),
            fleet.environment.isHeadOfficePeer(asked.signer)
        else { return .now(.text(.forbidden, "this is not a request of a head office node")) }
        var progress = DiagnosticQueue.Progress()
        if fields.values("close").isEmpty {
            guard let current = fleet.submit(asked) else {
                return .now(.text(Status(429), "too many requests"))
            }
            progress = current
        } else {
            fleet.diagnostics.update { $0.remove(asked.id) }
        }
        return .now(
            Response(status: .ok, headers: [:], body: .array([progress.stage.rawValue] + progress.answer)))
    }

    /// - Parameter closing: removes the request from the peer's queue.
    @discardableResult
    static func send(
        _ request: DiagnosticRequest, closing: Bool = false, to peer: NodeID, _ environment: FleetEnvironment
    ) async throws -> DiagnosticQueue.Progress {
        // Without the nonce, the tunnel could answer with the response to an earlier, identical request.
        let query =
            "request=\(Base64URL.encode(request.bytes))&nonce=\(UInt64.random(in: 0...UInt64.max))"
            + (closing ? "&close=1" : "")
        let bytes = try await Uplink.member(peer).get(
            query, at: path, limit: DiagnosticAnswer.byteLimit + 1, environment)
        guard let stage = bytes.first.flatMap({ DiagnosticQueue.Stage(rawValue: $0) }) else {
            throw WireError.malformed("the stage is unknown")
        }
        return DiagnosticQueue.Progress(stage: stage, answer: Array(bytes.dropFirst()))
    }
}
