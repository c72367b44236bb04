/// Recognizes a server that refuses plain HTTP. Its 400 says nothing about the requested content, so it counts as an
/// outage: cached content is served, and the next parent is tried.
package enum HTTPSOnly {
    private static let reason = "it accepts only HTTPS"
    /// How the responses of edgenode, nginx and Go's HTTP server begin. Other errors may quote a client's request, so a
    /// match further into the body does not count.
    private static let prefixes = [
        "This node accepts only HTTPS",
        "<html>\r\n<head><title>400 The plain HTTP request was sent to HTTPS port",
        "Client sent an HTTP request to an HTTPS server",
    ]

    /// Returns nil for any other response.
    static func failure(_ response: UpstreamErrorResponse, from origin: UpstreamOrigin) -> UpstreamFailure? {
        guard response.status == 400, origin.scheme == .http, !response.isSecondHand,
            prefixes.contains(where: { response.body.starts(with: $0.utf8) })
        else { return nil }
        let secure = UpstreamOrigin(scheme: .https, host: origin.host, port: origin.port)
        return .unreachable(
            upstream: origin.authority,
            reason: "\(reason); change its URL to \(secure) (for a parent, in upstream.parent) and reload. "
                + "If it uses the built-in CA, first run the `edgenode tls trust` command that `edgenode tls show` prints there"
        )
    }

    package static func isCause(of failure: UpstreamFailure) -> Bool {
        if case .unreachable(_, let text) = failure { text.hasPrefix(reason) } else { false }
    }
}
