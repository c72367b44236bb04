import HTTPFront

/// Workarounds for ollama, which needs more than the OCI distribution specification requires
/// (docs/clients.md). Other clients do not get them, because an absolute URL is wrong behind a proxy that
/// changes the host or the scheme without saying so.
extension Request {
    /// Does not allocate, because cache hits for blobs check it.
    package var isFromOllama: Bool { headers.hasValue("User-Agent", startingWith: "ollama/") }

    /// Returns the `Location` value for a path on this node. ollama cannot resolve a relative upload location.
    package func location(ofPath path: String) -> String {
        isFromOllama ? (ownAddress ?? "") + path : path
    }
}

extension Answer {
    /// Adds the blob's own URL as `Location` to a 200. ollama expects a redirect to a storage service, and
    /// downloads from that URL whatever the status.
    ///
    /// The response cache is keyed by all bytes of a request, so it never gives this response to another
    /// client. `Vary` tells caches in front of the node the same.
    package func withBlobLocation(of request: Request) -> Answer {
        let location = request.target + (request.query.map { "?\($0)" } ?? "")
        @Sendable func located(_ response: Response) -> Response {
            guard response.status == .ok else { return response }
            var response = response
            response.headers.add("Location", location)
            response.headers.add("Vary", "User-Agent")
            return response
        }
        switch self {
        case .now(let response): return .now(located(response))
        case .later(let work): return .later { located(await work()) }
        }
    }
}
