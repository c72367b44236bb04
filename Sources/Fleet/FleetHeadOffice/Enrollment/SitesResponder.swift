import Access
import FleetModel
import HTTPFront
import NIOCore
import NodeTrust
import PullThrough
import Support
import Upstream

/// Serves enrollment and profiles to sites (docs/fleet/reference/http.md).
package struct SitesResponder: Responder {
    private let service: EnrollmentService
    private let access: AccessRules
    private let audit: any AuditLog
    private let reports: EnrollmentService.Reports

    package init(
        _ service: EnrollmentService, access: AccessRules, audit: any AuditLog,
        reports: @escaping EnrollmentService.Reports
    ) {
        self.service = service
        self.access = access
        self.audit = audit
        self.reports = reports
    }

    package var routes: [Router.Route] {
        [
            Router.Route(.exact(JoinRequest.path), about: "POST enrolls a node with a site token", self),
            Router.Route(
                .exact(SiteProfile.path),
                about: "the profile of the caller's site; POST issues a certificate, PUT takes a receipt",
                self),
        ]
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        method == .put && target == SiteProfile.path
    }

    package func respond(to request: Request) -> Answer {
        .later {
            do {
                switch (request.target, request.method) {
                case (JoinRequest.path, .post): return try await join(request)
                case (JoinRequest.path, _): return Self.notAllowed("POST")
                case (SiteProfile.path, .get), (SiteProfile.path, .post): return try await profile(request)
                case (SiteProfile.path, .put):
                    let endpoint = ReceiptEndpoint(service: service, access: access, audit: audit)
                    if let refusal = try await endpoint.take(request) { return refusal }
                    return try await profile(request)
                default: return Self.notAllowed("GET, POST, PUT")
                }
            } catch let denial as AccessDenial {
                return .text(denial.status, denial.reason, headers: denial.headers)
            } catch let refusal as JoinRefusal {
                switch refusal {
                case .invalid: return .text(.badRequest, "\(refusal)")
                case .token, .site: return .text(.forbidden, "\(refusal)")
                case .keyInUse: return .text(Status(409), "\(refusal)")
                }
            } catch let error as DecodingError {
                return .text(.badRequest, "invalid request: \(error)")
            } catch let excess as LimitExceeded {
                return .text(.badRequest, "the request exceeds a limit: \(excess)")
            } catch let failure as CommandFailure where failure.status == .usage {
                return .text(.badRequest, failure.message)
            } catch {
                return .text(Status(503), "\(error)")
            }
        }
    }

    private func join(_ request: Request) async throws -> Response {
        guard request.mayCarrySecrets else {
            throw AccessDenial.forbidden(
                reason: "site tokens are accepted only over TLS; behind a proxy, set access.trusted_proxies")
        }
        let join = try JSONLimits().decode(JoinRequest.self, from: Self.body(of: request))
        let hash = SiteToken.hash(of: join.token)
        let token = SiteListing.Token.id(hash: hash)
        do {
            let profile = try await service.join(join, reports: reports)
            audit.record(
                AuditEvent(
                    .site, profile.site.name, client: request.client,
                    reason: "join of \(join.name) (\(join.key)) with token \(token)"))
            return .json(try JSONCoding.encode(profile))
        } catch let refusal as JoinRefusal where service.store.read({ $0.inventory.tokens[hash] != nil }) {
            // Unknown tokens are not recorded, so that strangers cannot fill the log.
            audit.record(AuditEvent(.site, token, client: request.client, reason: "join refused: \(refusal)"))
            throw refusal
        }
    }

    private func profile(_ request: Request) async throws -> Response {
        try service.store.checkReadable()
        guard let login = access.site(of: request) else {
            if let token = request.siteToken, service.store.read({ $0.hasRemoved(login: token) }) {
                throw AccessDenial.unauthorized(
                    reason: "\(SiteProfile.removalNotice); run edgenode join with a new token")
            }
            throw AccessDenial.unauthorized(
                reason:
                    "this node is not enrolled, or was removed or replaced; run edgenode join with a new token"
            )
        }
        if request.method == .post {
            let wanted = try JSONLimits().decode(SiteCertificate.Request.self, from: Self.body(of: request))
            return .json(try JSONCoding.encode(try await service.certificate(ofNode: login.node, wanted)))
        }
        return .json(try JSONCoding.encode(try await service.profile(ofNode: login.node)))
    }

    private static func body(of request: Request) -> [UInt8] {
        request.body.map { Array($0.readableBytesView) } ?? []
    }

    private static func notAllowed(_ allowed: String) -> Response {
        .text(.methodNotAllowed, "Method not allowed; use \(allowed).", headers: ["Allow": allowed])
    }
}
