import HTTPFront
import Support

/// The parts of a denial response that all handlers share, whatever their body format.
extension AccessDenial {
    public var status: Status {
        switch self {
        case .unauthorized: .unauthorized
        case .forbidden: .forbidden
        case .busy: .serviceUnavailable
        }
    }

    /// The headers for the status: a challenge or a retry delay (RFC 9110, sections 11.6.1 and 10.2.3). The
    /// response depends on the client, so caches must not store it.
    public var headers: Headers {
        var headers: Headers = ["Cache-Control": "no-store"]
        switch self {
        case .unauthorized: headers.add("WWW-Authenticate", "Basic realm=\"edgenode\"")
        case .forbidden: break
        case .busy(_, let retryAfter): headers.add("Retry-After", String(retryAfter))
        }
        return headers
    }

    /// A one-line explanation for the client's user.
    public var reason: String {
        switch self {
        case .unauthorized(let reason), .forbidden(let reason), .busy(let reason, _): reason
        }
    }
}

extension Request {
    /// Whether this connection may carry a secret: it uses TLS or loopback.
    public var mayCarrySecrets: Bool { isSecure || isLoopback }
}

extension Admission {
    /// Returns whether the client may read content with this visibility.
    public func includes(_ access: Visibility) -> Bool { access == .public || includesPrivate }

    /// - Parameter why: the purpose for which the role is needed, such as `to clear alarms`.
    /// - Throws: the denial for a client without the role.
    package func demand(_ role: AccessRole, _ why: String, _ request: Request) throws(AccessDenial) {
        if self.role?.includes(role) == true { return }
        if let rejectionReason { throw rejectionReason }
        let words = "a user or token of this node with the role \(role.name) is required \(why)"
        if let user { throw .forbidden(reason: "\(words); \(user) does not have that role") }
        throw request.mayCarrySecrets
            ? .unauthorized(reason: words)
            : .forbidden(reason: "\(words), and credentials are accepted only over TLS\(request.proxyHint)")
    }

    /// Returns the reason why the client may not perform an action on the resource to which it was admitted,
    /// or nil if it may.
    package func refusal(
        of action: AccessAction, on resource: AccessResource, _ request: Request
    ) -> AccessDenial? {
        let (isAllowed, deed, remedy): (Bool, String, String) =
            switch action {
            case .pull: (true, "pull", "")
            case .push:
                (
                    mayPush, "push to",
                    "add the user or token to a `push` list, or to a rule with grant = \"push\""
                )
            case .delete:
                (
                    mayDelete, "delete from",
                    "add the user or token to a `delete` list, or to a rule with grant = \"delete\""
                )
            case .admin: (mayAdminister, "remove", "the operator role is required")
            }
        if isAllowed { return nil }
        if let rejectionReason { return rejectionReason }
        if isClientNode {
            return .forbidden(
                reason: "a client node may not \(deed) \(resource); use a user or token of the site's nodes")
        }
        if let user { return .forbidden(reason: "\(user) may not \(deed) \(resource): \(remedy)") }
        let needed = "credentials are required to \(deed) \(resource)"
        guard request.mayCarrySecrets else {
            return .forbidden(
                reason: "\(needed), and this node accepts credentials only over TLS\(request.proxyHint)")
        }
        let unknown =
            foreignCredential == nil
            ? "" : ", and the supplied credentials match no user or token of this node"
        return .unauthorized(reason: needed + unknown)
    }

    /// Returns the denial for private content that this admission does not include.
    /// - Parameter subject: a description of the requested content, such as `module example.com/a`.
    /// - Parameter passesCredentials: whether an upstream registry's credentials could grant the content.
    public func refusal(ofPrivate subject: String, to request: Request, passesCredentials: Bool = false)
        -> AccessDenial
    {
        if let scope { return scope.denial(of: subject) }
        if let rejectionReason { return rejectionReason }
        if let user {
            return .forbidden(reason: "\(subject) is private, and no access rule grants it to \(user)")
        }
        guard request.mayCarrySecrets || maySendPlaintext && passesCredentials else {
            return .forbidden(
                reason:
                    "\(subject) is private, and no access rule of this node grants it to anonymous clients; "
                    + "add a rule, or log in over TLS\(request.proxyHint)")
        }
        if foreignCredential != nil {
            return .unauthorized(
                reason: "\(subject) is private, and the supplied credentials do not grant access")
        }
        return .unauthorized(reason: "\(subject) is private: credentials are required")
    }
}
