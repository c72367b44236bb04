import Upstream

/// Makes a probe fail unless the source's own server has answered it. The circuit breakers accept nearly any status, and
/// so also a firewall's block page. The node's route and the clients' routes are both judged by this rule.
package struct ProbeTransport: UpstreamTransport {
    private let inner: any UpstreamTransport
    private let isRegistry: Bool

    package init(_ inner: any UpstreamTransport, for source: String) {
        self.inner = inner
        isRegistry = source != UpstreamReach.modules
    }

    package func isReceiving(from origin: UpstreamOrigin) -> Bool { inner.isReceiving(from: origin) }

    package func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
        var request = request
        // A mirror with an API root, such as /v2/project, has its version check only at the top.
        if isRegistry, request.url.path.hasPrefix("/v2/") {
            request.url = UpstreamURL(origin: request.url.origin, path: "/v2/")
        }
        do throws(UpstreamFailure) { return try await inner.get(request) } catch {
            guard case .refused(let refusal) = error, !isNormal(refusal.status) else { throw error }
            throw .unusable(upstream: refusal.upstream, reason: "status \(refusal.status)")
        }
    }

    /// A registry may ask for a login at `/v2/`. The protocol of module proxies defines no response for their own URL.
    private func isNormal(_ status: Int) -> Bool {
        isRegistry ? status == 401 : status < 500 && status != 403
    }
}
