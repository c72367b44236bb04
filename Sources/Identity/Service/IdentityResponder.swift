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
}

/// The response of `POST /api/v1/login`.
package struct LoginGrant: Codable, Sendable {
    package var token: String
    package var user: String
    /// Seconds since 1970.
    package var expires: Int64
}

/// Serves logins for commands and browsers, and the keys and revocations for other nodes (docs/http.md).
package struct IdentityResponder: Responder {
    package static let path = "/api/v1/login"
    static let cookie = "edgenode_login"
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
                        LoginOffer(name: p.name, issuer: p.issuer, client: $0, scopes: p.scopes)
                    }
                })
        case (Self.path, .post), (Self.path, .delete), (Self.pagePath, .get):
            guard request.mayCarrySecrets else {
                throw AccessDenial.forbidden(reason: "logins need TLS; use https://")
            }
            if request.method == .get { return try await signIn(request) }
            let bearer = String((request.headers["Authorization"] ?? "").dropFirst("Bearer ".count))
            if request.method == .delete {
                return try await revoke(fields.values("user").first, bearer, request)
            }
            let (token, user, expires) = try await service.exchange(bearer)
            audit.record(AuditEvent(.login, user, client: request.client))
            return try Self.json(LoginGrant(token: token, user: user, expires: expires))
        default:
            return .text(
                .methodNotAllowed, "method not allowed",
                headers: ["Allow": request.target == Self.path ? "GET, POST, DELETE" : "GET"])
        }
    }

    private func revoke(_ user: String?, _ bearer: String, _ request: Request) async throws -> Response {
        if let user {
            let admission = try await access.admit(request, to: .node).verdict().get()
            try admission.demand(.admin, "to revoke logins", request)
            guard service.settings.providers.contains(where: { user.hasPrefix($0.name + "/") }) else {
                return .text(.badRequest, "specify the user as PROVIDER/NAME, as the audit log shows it")
            }
            try await service.logins.revoke(.user(user))
            audit.record(
                AuditEvent(.login, user, client: request.client, reason: "revoked by \(admission.user ?? "")")
            )
        } else {
            let (principal, token, signer) = try service.login(bearer)
            guard signer == service.links?.key.id else {
                return .text(.badRequest, "log out at the node where you logged in")
            }
            try await service.logins.revoke(.token(token))
            audit.record(AuditEvent(.login, principal.name, client: request.client, reason: "logged out"))
        }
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
        let discovery = try await client.discover(provider.issuer)
        guard request.query != nil else {
            let flow = CodeFlow(client: id, redirect: address + Self.pagePath)
            return redirect(
                to: try flow.start(at: discovery, scopes: provider.scopes), Self.flowCookie, flow.secret,
                seconds: 600)
        }
        let flow = CodeFlow(
            client: id, redirect: address + Self.pagePath, secret: request.cookie(Self.flowCookie))
        let idToken = try await flow.finish(
            request.query, at: discovery, by: client,
            clientSecret: try await IdentityService.secret(in: provider.clientSecretFile))
        let (token, user, _) = try await service.exchange(idToken, lifetime: .seconds(12 * 3600))
        guard token.utf8.count < 4000 else {
            throw AccessDenial.forbidden(
                reason: "the login has too many groups and claims for a cookie; ask for fewer scopes")
        }
        audit.record(AuditEvent(.login, user, client: request.client))
        return redirect(to: "/", Self.cookie, token, seconds: 12 * 3600)
    }

    private static func json(_ value: some Encodable) throws -> Response {
        response(Array(try JSONEncoder().encode(value)))
    }
    private static func response(_ bytes: [UInt8]) -> Response {
        Response(status: .ok, headers: ["Cache-Control": "no-store"], body: .array(bytes))
    }
}

/// Lets a browser read the status page with its login cookie, and sends it to the provider if it needs one.
package struct CookieResponder: Responder {
    private let inner: any Responder

    package init(_ inner: any Responder) { self.inner = inner }

    package func respond(to request: Request) -> Answer {
        // A change needs the page's own origin, because browsers also send the cookie for other ports and subdomains.
        let isOwnForm = request.ownAddress != nil && request.headers["Origin"] == request.ownAddress
        guard request.method == .get || isOwnForm, !request.bringsCredentials,
            request.query != "login=password"
        else { return inner.respond(to: request) }
        var signedIn = request
        if let token = request.cookie(IdentityResponder.cookie) {
            signedIn.headers.add("Authorization", "Bearer \(token)")
        }
        return .later { [signedIn] in
            let response = await inner.respond(to: signedIn).response()
            guard response.status == .unauthorized, request.headers["Accept"]?.contains("text/html") == true
            else { return response }
            return .text(
                Status(303), "sign in first", headers: ["Location": "/login", "Cache-Control": "no-store"])
        }
    }
}

extension Request {
    fileprivate func cookie(_ name: String) -> String? {
        (headers["Cookie"] ?? "").split { $0 == ";" || $0 == " " }.first { $0.hasPrefix(name + "=") }.map {
            String($0.dropFirst(name.count + 1))
        }
    }
}
