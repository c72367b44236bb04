/// A lookup of a mutable name that only its origin may answer, so that no node on the way falls back to its cache.
package enum CurrentLookup {
    /// Whether the task fetches for such a lookup.
    @TaskLocal package static var isActive = false

    /// The request headers for a parent. Release 0.6.0 and earlier know only the first.
    package static let headers = [("Cache-Control", "no-cache"), (NodeHeaders.current, "yes")]
}

extension UpstreamFailure {
    static let proxyLoginReason = "the proxy requires a user name and password"
    /// The HTTP client does not reveal the proxy's status, which may be 502 or 503, so this counts as an outage.
    static let proxyRefusalReason = "the proxy refused to connect"
    /// Precedes the status with which a token service has rejected a request.
    package static let tokenRejectionReason = "the token request returned status"

    /// The cause and its remedy if the upstream, or a server on the way, has refused the request. Nil if the upstream is
    /// unreachable or broken, or does not have the content.
    package var explainedRefusal: String? {
        let text = description
        let login = "correct this node's credentials for it, and run edgenode reload"
        switch self {
        case .refused(let refusal) where refusal.status == 429:
            let wait = refusal.retryAfter.flatMap { Int($0) }.map { "in \($0) s" } ?? "later"
            return "\(text), because its rate limit is exhausted; try again \(wait)"
        case .refused(let refusal) where refusal.status == 401: return "\(text); \(login)"
        case .refused(let refusal):
            guard (400..<500).contains(refusal.status), !refusal.isNotFound, refusal.status != 408 else {
                return nil
            }
            return "\(text); have it, and any proxy or firewall on the way, admit this node"
        case .unable(let parent, let reason) where reason.hasSuffix("(\(Upstream.login(at: parent)))"):
            return text
        // A backoff repeats its cause as text.
        case _ where text.contains(Self.proxyLoginReason):
            return "\(text); correct upstream.proxy_user and upstream.proxy_password_file"
        case _ where text.contains(Self.tokenRejectionReason): return "\(text); \(login)"
        default: return nil
        }
    }
}
