import Access
import ChunkStore
import GoModule
import HTTPFront
import NIOCore
import PullThrough
import Support
import Upstream

/// Builds the HTTP responses for module files and failures.
package enum GoResponses {
    package static func headers(
        _ resource: GoResource, digest: Digest, verified: Verification, stale: Staleness? = nil
    ) -> Headers {
        let mayChange = verified == .unverified || stale != nil
        var headers =
            mayChange || !resource.isImmutable
            ? common(resource.contentType, mayChange ? "public, max-age=60" : resource.cacheControl)
            : settled[resource.kind] ?? common(resource.contentType, resource.cacheControl)
        headers.add("ETag", "\"\(digest.hex)\"")
        mark(&headers, stale)
        return headers
    }

    /// The precomputed headers that all responses with immutable files share.
    private static let settled: [GoResource.Kind: Headers] = Dictionary(
        uniqueKeysWithValues: [GoResource.Kind.info, .mod, .zip].map { kind in
            (kind, common(kind.contentType, GoResource.cacheControl(isImmutable: true)))
        })

    /// Like `headers`, for a file that is immutable, verified and public.
    package static func headers(ofOpen kind: GoResource.Kind, digest: Digest) -> Headers {
        (open[kind] ?? common(kind.contentType, GoResource.cacheControl(isImmutable: true)))
            .tagged(by: digest)
    }

    private static let open = settled.mapValues { headers -> Headers in
        var headers = headers
        headers.tell(.public)
        return headers.tagged(by: Digest(of: []))
    }

    private static func common(_ contentType: String, _ cacheControl: String) -> Headers {
        ["Content-Type": contentType, "Cache-Control": cacheControl]
    }

    private static func mark(_ headers: inout Headers, _ stale: Staleness?) {
        guard let stale else { return }
        headers.add("Age", String(stale.seconds))
        let warning =
            stale.outage == nil
            ? "110 edgenode \"Response is Stale\"" : "111 edgenode \"Revalidation Failed\""
        headers.add("Warning", warning)
    }

    /// Returns the response for a cached or just fetched file.
    package static func response(
        _ resource: GoResource, _ content: NamedContent, request: Request, stale: Staleness? = nil
    ) -> Response {
        let headers = headers(
            resource, digest: content.object.digest, verified: content.reference.verified, stale: stale)
        var response = StoredBody.response(content.object, headers: headers, request: request)
        response.servedFrom = content.source
        return response
    }

    // MARK: failures

    private static let outageError = "destination_unavailable"

    /// Whether a response says that this node, or its parent, cannot connect to the upstream.
    package static func isOutage(_ response: Response) -> Bool {
        response.headers[NodeHeaders.proxyStatus]?.hasSuffix(outageError) ?? false
    }

    /// Returns the response for a failure. Upstream's 404 and 410 and its error bodies are relayed verbatim.
    /// Other upstream failures get a status that stops the go command instead of sending it to its next
    /// source.
    package static func response(_ failure: FetchFailure) -> Response {
        switch failure {
        case .upstream(.refused(let refusal)): relayed(refusal)
        case .upstream(.timeout(_, .waiting, _)):
            problem(
                504,
                "gateway timeout: \(failure) (the timeout is go.first_byte_timeout in the node's configuration)",
                proxyError: "connection_timeout")
        case .upstream(.timeout):
            problem(504, "gateway timeout: \(failure)", proxyError: "connection_timeout")
        case .upstream(.unreachable), .upstream(.backingOff), .upstream(.unable), .unvouched:
            problem(
                503, "\(UpstreamErrorResponse.outageNotice): \(failure)", ["Retry-After": "5"],
                proxyError: outageError)
        case .upstream: problem(502, "bad gateway: \(failure)", proxyError: "http_protocol_error")
        case .holdersBusy: problem(503, "unavailable: \(failure)", ["Retry-After": "5"])
        case .bytesDiffer: problem(502, "bad gateway: \(failure)")
        case .mismatch(let reason): problem(502, reason)
        case .notCached: problem(404, "not found: \(failure)")
        case .store: problem(500, "internal error: \(failure)")
        case .tooManyFiles: problem(503, "unavailable: \(failure)", ["Retry-After": "5"])
        case .cancelled: problem(503, "unavailable: \(failure)")
        }
    }

    /// Returns the response for a request that has looped back to a node that forwarded it.
    package static func loop(_ reason: String) -> Response {
        problem(508, "loop detected: \(reason)", proxyError: "proxy_loop_detected")
    }

    /// Returns an error response that must not be cached, because it applies only now and to this client.
    /// - Parameter proxyError: the error type if upstream caused the error (RFC 9209, section 2.3). It tells
    ///   a child node to keep using this parent.
    package static func problem(
        _ status: Int, _ reason: String, _ headers: Headers = [:], proxyError: String? = nil
    ) -> Response {
        var headers = headers
        if let proxyError {
            headers.add(NodeHeaders.proxyStatus, "\(NodeHeaders.proxyName); error=\(proxyError)")
        }
        headers.add("Cache-Control", "no-store")
        return .text(Status(status), reason, headers: headers)
    }

    /// - Parameter isKept: whether upstream is unreachable and `refusal` is its last cached response.
    package static func relayed(_ refusal: UpstreamErrorResponse, isKept: Bool = false) -> Response {
        var response = response(relaying: refusal, isKept: isKept)
        if refusal.isRefusalOfAnonymous { response.headers.add(NodeHeaders.cause, NodeHeaders.refusedCause) }
        return response
    }

    private static func response(relaying refusal: UpstreamErrorResponse, isKept: Bool) -> Response {
        guard (400...599).contains(refusal.status) else {
            return problem(
                502, "bad gateway: \(refusal.upstreamName) returned the unexpected status \(refusal.status)")
        }
        // These statuses concern the node's credentials, which the client knows nothing about.
        guard refusal.status != 401, refusal.status != 407 else {
            let what =
                refusal.authenticated
                ? "rejected this node's credentials" : "requires credentials, and this node has none"
            guard refusal.isOfParent else {
                return problem(502, "bad gateway: \(refusal.upstreamName) \(what) (see [[go.upstream]])")
            }
            return problem(
                502,
                "bad gateway: \(refusal.parentName) \(what) (\(Upstream.login(at: refusal.upstream))): \(refusal.words)",
                proxyError: "http_request_denied")
        }
        var headers = Headers()
        // The go command prints only plain text, and a browser must not render an upstream's page.
        let type = refusal.contentType ?? "text/plain; charset=UTF-8"
        let isInert =
            ["text/plain", "application/json"].contains(type.prefix { $0 != ";" }.lowercased())
            && !type.utf8.contains(UInt8(ascii: ","))
        headers.add("Content-Type", isInert ? type : "application/octet-stream")
        headers.add("Cache-Control", refusal.isNotFound ? "public, max-age=60" : "no-store")
        if let wait = refusal.retryAfter { headers.add("Retry-After", wait) }
        if refusal.status >= 500 {
            let error = refusal.reportsOutage ? "; error=\(outageError)" : ""
            headers.add(
                NodeHeaders.proxyStatus, "\(NodeHeaders.proxyName); received-status=\(refusal.status)\(error)"
            )
        }
        if isKept { mark(&headers, Staleness(age: .zero, outage: refusal.upstream)) }
        return Response(status: Status(refusal.status), headers: headers, body: .array(refusal.body))
    }

    /// Returns the response for a client that is denied access.
    package static func refused(_ refusal: AccessDenial) -> Response {
        .text(
            refusal.status, "\(refusal.status.reason.lowercased()): \(refusal.reason)",
            headers: refusal.headers)
    }

    package static func denied(_ reason: String) -> Response {
        problem(403, "forbidden: \(reason)")
    }
}
