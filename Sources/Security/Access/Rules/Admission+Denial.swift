import HTTPFront

extension Admission {
    /// The denial by a rule for a network or group that the client may or may not be in.
    func denial(of resource: AccessResource, assuming label: String) -> AccessDenial {
        let cause =
            label.hasPrefix("network:")
            ? "a network, and the client's address is unknown; the proxy must send it in X-Forwarded-For"
            : "a group, and the provider has not reported your groups; run edgenode login, or ask the operator to see Missing groups in docs/reference/single-sign-on.md"
        let reason = "a rule restricts \(resource) for \(cause)"
        return user == nil ? .unauthorized(reason: reason) : .forbidden(reason: reason)
    }

    /// Tells a client why it has no access to `subject`.
    func denial(of subject: String, _ request: Request) -> AccessDenial {
        if let rejectionReason { return rejectionReason }
        if let user {
            return .forbidden(reason: "the access rules of this node deny \(user) access to \(subject)")
        }
        guard request.mayCarrySecrets else {
            return .forbidden(
                reason: "access to \(subject) is restricted, and this node accepts credentials only over TLS"
                    + request.proxyHint)
        }
        return .unauthorized(
            reason: "access to \(subject) is restricted: credentials for this node are required")
    }
}
