import Access
import FleetModel
import FleetSite
import HTTPFront
import NIOCore
import PullThrough
import Support
import Upstream

/// Serves the diagnostic queries of operators, and takes the answers of sites (docs/reference/http.md).
package struct DiagnosticsResponder: Responder {
    private let fleet: FleetService
    private let audit: any AuditLog

    package static func routes(_ fleet: FleetService, audit: any AuditLog) -> [Router.Route] {
        let responder = Self(fleet: fleet, audit: audit)
        return [
            Router.Route(
                .exact(DiagnosticQuery.path), about: "POST asks a site's nodes for their checks or logs",
                responder),
            Router.Route(
                .exact(DiagnosticRequest.path), about: "POST uploads the answer of a node", responder),
        ]
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        method == .post && target == DiagnosticRequest.path
    }

    package func respond(to request: Request) -> Answer {
        guard request.method == .post else {
            return .now(.text(.methodNotAllowed, "Method not allowed; use POST.", headers: ["Allow": "POST"]))
        }
        return .later {
            do {
                guard request.target == DiagnosticQuery.path else { return try await record(request) }
                return .json(Array(try FleetResponder.encoder().encode(try await diagnose(request))))
            } catch let denial as AccessDenial {
                return .text(denial.status, denial.reason, headers: denial.headers)
            } catch let failure as CommandFailure {
                return .text(failure.status == .usage ? .badRequest : Status(422), failure.message)
            } catch let error where error is DecodingError || error is LimitExceeded {
                return .text(.badRequest, "invalid request: \(error)")
            } catch {
                return .text(Status(503), "\(error)")
            }
        }
    }

    private func diagnose(_ request: Request) async throws -> SiteDiagnosis {
        let admission = try await fleet.environment.access.admit(request, to: .node).verdict().get()
        try admission.demand(.operator, "to diagnose a site", request)
        // Browsers send stored credentials with forms of other sites.
        guard request.headers["Origin"] == nil else {
            throw AccessDenial.forbidden(reason: "not allowed from a web page")
        }
        let query = try JSONLimits().decode(
            DiagnosticQuery.self, from: request.body.map { Array($0.readableBytesView) } ?? [],
            keys: .convertFromSnakeCase)
        try query.validate()
        let user = admission.user ?? "an anonymous client"
        audit.record(
            AuditEvent(
                .site, query.site, client: request.client,
                reason: "\(query.verb.rawValue) by \(user)" + (query.node.map { "; node \($0)" } ?? "")))
        return try await DiagnosticCollector(fleet: fleet, query: query, user: user).run()
    }

    private func record(_ request: Request) async throws -> Response {
        let id = QueryFields(request.query).values("id").first ?? ""
        guard let login = fleet.environment.access.site(of: request) else {
            return .text(.forbidden, "only an enrolled site may upload an answer")
        }
        guard fleet.diagnostics.value.request(id, ofSite: login.site) != nil else {
            return .text(.notFound, "this site has no such request")
        }
        var bytes = request.body.map { Array($0.readableBytesView) } ?? []
        while bytes.count <= DiagnosticAnswer.byteLimit, let part = try await request.upload?.next() {
            bytes += part.readableBytesView
        }
        guard fleet.diagnostics.update({ $0.record(bytes, for: id, from: login.node) }) else {
            return .text(.forbidden, "the answer is too large, or the node that was asked has not signed it")
        }
        return .text(.ok, "ok")
    }
}
