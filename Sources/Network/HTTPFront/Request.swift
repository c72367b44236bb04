import NIOCore

/// One HTTP request, as a responder sees it.
///
/// The parser has checked it: the target is in origin form, its percent-escapes are whole, the headers are
/// free of control characters and the body, if there is one, is complete.
public struct Request: Sendable {
    public var method: HTTPMethod
    /// The path, starting with `/`, still percent-encoded and without the query. It is `*` for `OPTIONS *`.
    public var target: String
    /// The text after the first `?`, still percent-encoded, or nil if there is no query.
    public var query: String?
    public var headers: Headers
    /// The complete body, at most `HTTPServerLimits.requestBody` bytes, or nil if there is none.
    public var body: ByteBuffer?
    /// The streamed body, if the responder accepts this request as an upload.
    public var upload: RequestUpload?
    /// The client's address, or nil if the transport has none (tests, Unix sockets).
    public var remoteAddress: SocketAddress?
    /// The client's address as text, if the server has already formatted it.
    package var remoteName: String?
    /// The client's IP address, for logs.
    package var client: String? { remoteName ?? remoteAddress.flatMap(\.ipAddress) }
    /// Whether the request has an `Authorization` header.
    package var bringsCredentials: Bool { headers.known.contains(.authorization) }
    /// Whether the request has a `Range` header.
    package var wantsParts: Bool { headers.known.contains(.range) }
    /// Whether the request came from this machine.
    public var isLoopback: Bool
    /// Whether the request came over TLS, to this node or to a proxy that it trusts.
    public var isSecure: Bool
    package var clientCertificate: ClientCertificate?
    /// The connection that the request arrived on, or nil if it did not come through the server.
    package var connection: ConnectionSlot?
    /// Whether the server would cache the response, so that setting `Response.reuse` is worthwhile.
    package var wantsReuse = false
    /// Whether the request is passed to its registry if the node cannot serve it, so that an error is not yet a
    /// failed pull.
    package var hasFallback = false
    /// Whether the `Host` is a name that a web page may have pointed at this node. Only a client node sets it.
    package var hasForeignHost = false
    /// An ID that is unique in this process and assigned in order of arrival. It correlates the log lines of
    /// one request.
    public var id: UInt64

    /// Creates a request for tests or on behalf of a client. The server itself fills in every field.
    public init(
        method: HTTPMethod = .get, target: String, query: String? = nil, headers: Headers = [:],
        body: ByteBuffer? = nil, remoteAddress: SocketAddress? = nil, isLoopback: Bool = false,
        isSecure: Bool = false, id: UInt64 = 0
    ) {
        self.method = method
        self.target = target
        self.query = query
        self.headers = headers
        self.body = body
        self.remoteAddress = remoteAddress
        self.isLoopback = isLoopback
        self.isSecure = isSecure
        self.id = id
    }
}
