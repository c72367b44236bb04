import Access
import HTTPFront
import PullThrough
import Support

import class FoundationEssentials.JSONEncoder

/// What `GET /api/v1/login` tells `edgenode login`.
package struct LoginOffer: Codable, Sendable {
    package var name: String
    package var issuer: String
    package var client: String
    package var scopes: [String]
    /// The table's `discovery_url`.
    package var discovery: String?
}

/// Serves logins for commands and browsers, and the keys and revocations for other nodes (docs/reference/http.md).
package struct IdentityResponder: Responder {
    package static let path = "/api/v1/login"
    private static let (pagePath, flowCookie) = ("/login", "edgenode_login_flow")

    private let service: IdentityService
    private let access: AccessRules
    private let audit: any AuditLog

    package init(_ service: IdentityService, access: AccessRules, audit: any AuditLog) {
        (self.service, self.access, self.audit) = (service, access, audit)
    }

    /// The routes that other nodes use.
    package var nodeRoutes: [Router.Route] {
        [
            Router.Route(.exact(IdentityService.keysPath), about: "the keys of an OIDC provider", self),
            Router.Route(.exact(LoginAuthority.path), about: "revoked logins", self),
        ]
    }

    package var loginRoutes: [Router.Route] {
        [
            Router.Route(
                .exact(Self.path), about: "POST exchanges an ID token for a login, DELETE revokes logins",
                self),
            Router.Route(.exact(Self.pagePath), about: "sign in with a browser", self),
        ]
    }

    package func respond(to request: Request) -> Answer {
        .later {
            do { return try await answer(request) } catch let denial as AccessDenial {
                audit.record(AuditEvent(.deny, "login", client: request.client, reason: denial.reason))
                return .text(denial.status, denial.reason, headers: denial.headers)
            } catch {
                let hint =
                    request.target == Self.pagePath
                    ? "\nTo use a password of this node, open /?login=password." : ""
                return .text(
                    (error as? CommandFailure)?.status == .noPermission ? .forbidden : .serviceUnavailable,
                    "\(error)\(hint)")
            }
        }
    }

    private func answer(_ request: Request) async throws -> Response {
        let (fields, providers) = (QueryFields(request.query), service.settings.providers)
        switch (request.target, request.method) {
        case (IdentityService.keysPath, .get):
            guard
                let provider = providers.first(where: {
                    fields.values("name") == [$0.name] && fields.values("issuer") == [$0.issuer]
                })
            else {
                return .text(.notFound, "this node has no [[access.oidc]] with that name and issuer")
            }
            return await service.keys(of: provider, wanted: fields.values("key").first).map(Self.response)
                ?? .text(.serviceUnavailable, "the keys have not been fetched yet")
        case (LoginAuthority.path, .get):
            let known = fields.values("known").flatMap { $0.split(separator: ",").map(String.init) }
            return Self.response(service.logins.lists(except: Set(known)))
        case (Self.path, .get):
            return try Self.json(
                providers.compactMap { p in
                    p.clientID.map {
                        LoginOffer(
                            name: p.name, issuer: p.issuer, client: $0, scopes: p.scopes,
                            discovery: p.discoveryURL)
                    }
                })
        case (Self.path, .post), (Self.path, .delete), (Self.pagePath, .get):
            guard request.mayCarrySecrets else {
                throw AccessDenial.forbidden(reason: "logins need TLS; use https://")
            }
            if request.method == .get { return try await signIn(request) }
            let bearer = String((request.headers["Authorization"] ?? "").dropFirst("Bearer ".count))
            if request.method == .delete {
                if let user = fields.values("user").first { return try await revoke(user, request) }
                return try await logOut(bearer, request)
            }
            let form = QueryFields(
                request.body.map { String(decoding: $0.readableBytesView, as: UTF8.self) }, isForm: true)
            let tokens = ProviderTokens(id: bearer, access: form.values("access_token").first)
            return try Self.json(try await issue(.token, for: tokens, request))
        default:
            return .text(
                .methodNotAllowed, "method not allowed",
                headers: ["Allow": request.target == Self.path ? "GET, POST, DELETE" : "GET"])
        }
    }

    private func issue(_ kind: LoginIssuer.Kind, for tokens: ProviderTokens, _ request: Request) async throws
        -> LoginGrant
    {
        let grant = try await LoginIssuer(service: service).exchange(tokens, for: kind)
        audit.record(AuditEvent(.login, grant.user, client: request.client))
        return grant
    }

    private func revoke(_ user: String, _ request: Request) async throws -> Response {
        let admission = try await access.admit(request, to: .node).verdict().get()
        try admission.demand(.admin, "to revoke logins", request)
        guard
            service.settings.providers.contains(where: {
                user.lowercased().hasPrefix($0.name.lowercased() + "/")
            })
        else {
            return .text(.badRequest, "specify the user as PROVIDER/NAME, as the audit log shows it")
        }
        let names = try await service.logins.revoke(user: user)
        let reason = "revoked by \(admission.user ?? "")" + (names.isEmpty ? "; no known login matches" : "")
        for name in names.isEmpty ? [user] : names {
            audit.record(AuditEvent(.login, name, client: request.client, reason: reason))
        }
        guard names.isEmpty else {
            return .text(.ok, "revoked the logins of \(names.joined(separator: ", "))")
        }
        let known = await service.logins.users.all().keys.sorted()
        let list =
            known.prefix(20).joined(separator: ", ")
            + (known.count > 20 ? ", and \(known.count - 20) more" : "")
        return .text(
            Status(422),
            "no known login matches \(TerminalText.line(user)); check the name in the audit log of the node where the person logged in. "
                + "If another node or an earlier version has issued a login to that name, this node now refuses it. "
                + "Known users: \(known.isEmpty ? "none" : list)")
    }

    private func logOut(_ bearer: String, _ request: Request) async throws -> Response {
        let (principal, token, signer) = try service.login(bearer)
        guard signer == service.links?.key.id else {
            return .text(.badRequest, "log out at the node where you logged in")
        }
        try await service.logins.revoke(.token(token))
        audit.record(AuditEvent(.login, principal.name, client: request.client, reason: "logged out"))
        return .text(.ok, "revoked")
    }

    private func signIn(_ request: Request) async throws -> Response {
        guard let provider = service.settings.providers.first(where: { $0.clientID != nil }),
            let id = provider.clientID, let address = request.ownAddress
        else {
            return .text(.notFound, "no [[access.oidc]] has a client_id")
        }
        func redirect(to location: String, _ name: String, _ value: String, seconds: Int) -> Response {
            let cookie =
                "\(name)=\(value); Path=/; Max-Age=\(seconds); HttpOnly; SameSite=Lax"
                + (request.isSecure ? "; Secure" : "")
            return .text(
                Status(303), "continue",
                headers: ["Location": location, "Set-Cookie": cookie, "Cache-Control": "no-store"])
        }
        let client = try await service.client(for: provider)
        let discovery = try await client.discover(provider.issuer, at: provider.discoveryURL)
        guard request.query != nil else {
            let flow = CodeFlow(client: id, redirect: address + Self.pagePath)
            return redirect(
                to: try flow.start(at: discovery, scopes: provider.scopes), Self.flowCookie, flow.secret,
                seconds: 600)
        }
        let flow = CodeFlow(
            client: id, redirect: address + Self.pagePath, secret: request.cookie(Self.flowCookie))
        let tokens = try await flow.finish(
            request.query, at: discovery, by: client,
            clientSecret: try await IdentityService.secret(in: provider.clientSecretFile))
        let grant = try await issue(.cookie, for: tokens, request)
        return redirect(
            to: "/", CookieResponder.cookie, grant.token,
            seconds: Int(BrowserSession.lifetime.components.seconds))
    }

    private static func json(_ value: some Encodable) throws -> Response {
        .json(Array(try JSONEncoder().encode(value)))
    }
    private static func response(_ bytes: [UInt8]) -> Response {
        Response(status: .ok, headers: ["Cache-Control": "no-store"], body: .array(bytes))
    }
}
