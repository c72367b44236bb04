import Access
import FleetModel
import HTTPFront
import NIOCore
import PullThrough
import Support
import Upstream

import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// Serves the inventory to operators, and enrollment and profiles to sites (docs/reference/http.md).
package struct SitesResponder: Responder {
    private let service: EnrollmentService
    private let nodeTokens: any NodeTokenRegistry
    private let access: AccessRules
    private let audit: any AuditLog
    private let reports: EnrollmentService.Reports
    private let candidates: EnrollmentService.Candidates

    package init(
        _ service: EnrollmentService, nodeTokens: any NodeTokenRegistry, access: AccessRules,
        audit: any AuditLog,
        candidates: @escaping EnrollmentService.Candidates, reports: @escaping EnrollmentService.Reports
    ) {
        (self.service, self.access, self.audit, self.reports) = (service, access, audit, reports)
        self.candidates = candidates
        self.nodeTokens = nodeTokens
    }

    package var routes: [Router.Route] {
        [
            Router.Route(.exact(SiteChange.path), about: "the site list as JSON; POST changes it", self),
            Router.Route(.exact(SettingsChange.path), about: "the sites' settings; POST changes them", self),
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
                case (SiteProfile.path, _): return Self.notAllowed("GET, POST, PUT")
                case (_, .get), (_, .head), (_, .post):
                    let encoder = JSONEncoder(formatting: [.sortedKeys, .withoutEscapingSlashes])
                    encoder.keyEncodingStrategy = .convertToSnakeCase
                    if request.target == SettingsChange.path {
                        let endpoint = SettingsEndpoint(
                            service: service, access: access, audit: audit, reports: reports)
                        return .json(Array(try encoder.encode(try await endpoint.respond(to: request))))
                    }
                    return .json(Array(try encoder.encode(try await administer(request))))
                default: return Self.notAllowed("GET, HEAD, POST")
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

    private func administer(_ request: Request) async throws -> SiteListing {
        let admission = try await access.admit(request, to: .node).verdict().get()
        guard request.method == .post else {
            try admission.demand(.operator, "to list the sites", request)
            let name = QueryFields(request.query).values("site").first
            var listing = try service.list(site: name)
            guard name == nil else { return service.addingSettings(to: listing, reports: reports) }
            let (tokens, notes) = await nodeTokens.pending()
            listing.tokens += tokens
            if !notes.isEmpty { listing.notes = (listing.notes ?? []) + notes }
            return listing
        }
        try admission.demand(.admin, "to change the site list", request)
        // Browsers send stored credentials with forms of other sites.
        guard request.headers["Origin"] == nil else {
            throw AccessDenial.forbidden(reason: "not allowed from a web page")
        }
        let change = try JSONLimits().decode(
            SiteChange.self, from: Self.body(of: request), keys: .convertFromSnakeCase)
        let reply = try await apply(change)
        let adopted = change.action == .adopt ? reply.sites.flatMap(\.nodes) : []
        let details: [String] =
            ["\(change.action.rawValue) by \(admission.user ?? "an anonymous client")"]
            + change.scopeChanges + reply.tokens.map { "new token \($0.id)" }
            + (reply.revokedNodes ?? []).map { "revoked \($0.key)" }
            + adopted.map { "\($0.site) has \($0.key)" }
        audit.record(
            AuditEvent(.site, change.name, client: request.client, reason: details.joined(separator: "; ")))
        return change.action == .set ? service.addingSettings(to: reply, reports: reports) : reply
    }

    /// The ID of a token to revoke may be that of a head office node's token, which the inventory does not have.
    private func apply(_ change: SiteChange) async throws -> SiteListing {
        var notes: [String] = []
        let mayBeNodeToken =
            change.action == .revoke
            && !service.store.read { index in
                index.inventory.tokens.keys.contains { SiteListing.Token.id(hash: $0) == change.name }
            }
        if mayBeNodeToken {
            let result = await nodeTokens.revoke(id: change.name)
            if let revocation = result.revocation {
                var reply = SiteListing()
                reply.changed = revocation.changed
                reply.joinedHeadOfficeNode = revocation.joinedNode
                (reply.joinedNodes, reply.notReplicatedTo, reply.notes) = ([], [], [])
                return reply
            }
            notes = result.notes
        }
        do {
            return try await service.apply(change, reports: reports, candidates: candidates)
        } catch let failure as CommandFailure where !notes.isEmpty {
            throw CommandFailure(failure.status, ([failure.message] + notes).joined(separator: "; "))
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
