import HTTPFront

/// Refuses clients that have neither a login nor an address in `access.anonymous_networks`, before the responder
/// behind it does any work (docs/access.md#require-credentials-for-everything).
///
/// Refusals are not recorded in the audit log, so that strangers cannot fill it.
package struct LoginGate: Responder {
    package typealias Refusal = @Sendable (AccessDenial) -> Response

    private let inner: any Responder
    private let access: AccessRules
    private let loginPaths: Set<String>
    private let refusal: Refusal

    /// - Parameters:
    ///   - loginPaths: the paths at which clients log in. They check the credentials themselves.
    ///   - refusal: formats a denial for the route's clients.
    package init(
        _ inner: any Responder, access: AccessRules, loginPaths: Set<String> = [], refusal: @escaping Refusal
    ) { (self.inner, self.access, self.loginPaths, self.refusal) = (inner, access, loginPaths, refusal) }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        inner.takesUpload(method, target)
    }

    package func respond(to request: Request) -> Answer {
        if access.allowsAnonymous(request) { return inner.respond(to: request) }
        switch access.admit(request, to: .registry) {
        case .now(let verdict): return answer(request, verdict)
        case .later(let verdict): return .later { await answer(request, await verdict()).response() }
        }
    }

    private func answer(_ request: Request, _ verdict: Result<Admission, AccessDenial>) -> Answer {
        let admission = try? verdict.get()
        // Another registry's credentials are no login, and checking them would cost a request to that registry.
        let isLoggingIn =
            loginPaths.contains(request.target) && (request.method == .get || request.method == .head)
            && admission?.foreignCredential == nil
        if admission?.user != nil || isLoggingIn { return inner.respond(to: request) }
        if request.bringsCredentials, case .failure(let denial) = verdict { return .now(refusal(denial)) }
        return .now(refusal(denial(of: request, hasUnknownCredentials: admission?.foreignCredential != nil)))
    }

    private func denial(of request: Request, hasUnknownCredentials: Bool) -> AccessDenial {
        let cause =
            if access.requiresLoginFromAll {
                "this node requires a login (access.require_login)"
            } else if request.hidesClient || request.remoteAddress == nil {
                "this node requires a login, because the client's address is unknown (a proxy must set "
                    + "X-Forwarded-For and be in access.trusted_proxies)"
            } else {
                "this node requires a login from \(request.client ?? "this address"), which is not in access.anonymous_networks"
            }
        guard request.mayCarrySecrets else {
            return .forbidden(reason: "\(cause); credentials are accepted only over TLS, so use https://")
        }
        let remedy =
            hasUnknownCredentials
            ? "the supplied credentials match no user or token of this node"
            : "use docker login, edgenode login, or ~/.netrc for go"
        return .unauthorized(reason: "\(cause); \(remedy)")
    }
}
