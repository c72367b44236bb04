import Bandwidth
import NIOCore
import Support

/// A request to an upstream. A client's headers are never forwarded implicitly.
public struct UpstreamRequest: Sendable {
    public enum Method: Sendable, Equatable {
        case get
        /// Requests only the headers; the response body is empty.
        case head
        /// POST of a form (`application/x-www-form-urlencoded`), for token services only. Never redirected.
        case form(String)
        /// A write request. It is never redirected, and any status from 200 to 204 is a success.
        case change(UpstreamWriteRequest)
    }

    /// The source of the `Authorization` header. The credential is sent only to the origin of `url`, never to
    /// another origin after a redirect.
    public enum Authorization: Sendable, Equatable {
        /// The credential that the upstream client has configured for the origin.
        case configured
        case none
        case explicit(UpstreamCredential)
    }

    /// A byte range. If `end` is nil, the range extends to the end of the resource.
    public struct Span: Sendable, Equatable {
        public var start: Int64
        public var end: Int64?

        public init(start: Int64, end: Int64? = nil) {
            self.start = start
            self.end = end
        }
    }

    public var url: UpstreamURL
    public var span: Span?
    /// A strong validator for `If-Range`. If the resource has changed, the server sends all of it instead of
    /// the span (RFC 9110, section 13.1.5).
    public var ifRange: String?
    /// The media types for the `Accept` header.
    public var accept: [String]
    /// The maximum body size in bytes.
    public var limit: Int64
    /// The digest of the whole resource, if known. It is used when a server mislabels the content encoding.
    public var expected: Digest?
    public var method: Method
    public var authorization: Authorization
    /// TLS settings in addition to those of the client. The client certificate is presented only to the
    /// origin of `url`.
    public var tls: UpstreamTLS?
    /// The origin that redirected to `url`, if any. The URL must then pass the redirect policy and gets no
    /// credential.
    public var redirectedFrom: UpstreamOrigin?
    /// Whether `redirectedFrom` named `url` as its token service instead of redirecting to it.
    public var isOfTokenService = false
    /// Anonymous tokens to send to redirect targets, by the origin that issued them.
    public var passes: [UpstreamOrigin: UpstreamCredential] = [:]
    /// Origins that must not learn the requested path. A redirect to one of them is treated as "not found".
    public var keptFrom: Set<UpstreamOrigin> = []
    /// The `Via` header: the nodes that forwarded the request, ending with this one.
    public var via: String?
    /// The timeout for the response headers, or nil for the client's default.
    public var timeout: Duration?
    /// Makes the request a long poll whose body may be silent for this long. A long poll sends no keepalive
    /// probes, takes no share of the bandwidth and is never retried. Without `authorization`, it also omits the
    /// optional headers.
    ///
    /// Silence fails with `UpstreamFailure.timeout`. A closed connection fails with `unreachable` before the
    /// response headers, and with `cutShort` after them.
    package var longPoll: Duration?
    /// Headers of the node's own, such as a signature. They are sent only to the origin of `url`.
    package var ownHeaders: [String: String] = [:]
    /// Whether a parent or a git clone must not answer from its cache. `UpstreamPool` sets it for a `CurrentLookup`.
    package var needsCurrent = false
    /// Whether the sender has an earlier response, so that a Git clone must not stand in for a slow or silent server.
    package var isRevalidation = false
    /// Whether the request is a health probe, which uses a short timeout.
    package var isProbe = false
    /// How long a request with no alternative source waits for the end of an outage. If nil, it fails
    /// immediately.
    public var restDeadline: ContinuousClock.Instant?
    /// Whether the client has another source, and so should not wait for an upstream that accepts no connections.
    package var failsFast = false
    /// Learns when the server of `url` has accepted a connection.
    package var connection: ConnectionAttempt?
    /// The stream that throttles the response, or nil if it is not throttled.
    package var bandwidth: ThrottledStream?

    public init(
        _ url: UpstreamURL, limit: Int64, span: Span? = nil, ifRange: String? = nil, accept: [String] = [],
        method: Method = .get, authorization: Authorization = .configured
    ) {
        self.url = url
        self.method = method
        self.authorization = authorization
        self.limit = limit
        self.span = span
        self.ifRange = ifRange
        self.accept = accept
    }
}

extension UpstreamRequest {
    /// Whether the request appends a chunk to an upload.
    var isPart: Bool {
        guard case .change(let change) = method else { return false }
        return change.verb == .patch
    }
}

/// The parsed headers of a successful response.
public struct UpstreamMetadata: Sendable, Equatable {
    /// The offset of the body within the resource. It is 0 unless the status is 206.
    public var offset: Int64 = 0
    /// Bytes in this body, when announced.
    public var length: Int64?
    /// Bytes in the whole resource, when announced.
    public var total: Int64?
    public var contentType: String?
    /// The strong ETag, if any. Last-Modified is not used as a validator, because its resolution is one
    /// second (RFC 9110, section 8.8.2.2).
    public var validator: String?
    public var lastModified: String?
    /// `Date`, for a request with `ownHeaders`.
    public var date: String?
    /// The verbatim `ETag`, for a request with `ownHeaders`.
    public var entityTag: String?
    /// Whether a credential was sent with the request or any redirect. A response from a parent counts as
    /// authenticated unless the parent reports it as public.
    public var authenticated = false
    /// Whether the responding node reported the content as public, or nil if it did not say.
    public var isPublic: Bool?
    /// `Edgenode-Tag-Time`, from a node that hosts the registry.
    public var tagTime: Int64?
    /// The quoted text of `Warning`, with which a node marks a response that its upstream has not confirmed.
    var warning: String?
    /// `Docker-Content-Digest`, verbatim.
    public var digest: String?
    /// `OCI-Namespace`: the registry that the response refers to.
    public var namespace: String?
    /// A prefix of the responding node's public key, if reported.
    public var node: String?
    /// All `Link` headers.
    public var links: [String] = []
    public var rateLimit: UpstreamRateLimit?
    /// The final URL if the request was redirected.
    public var landing: UpstreamURL?
    /// The status, `Location` and `Range` of the response to a write request.
    public var status = 200
    public var location: String?
    public var range: String?
    /// `OCI-Subject`: the registry lists the pushed manifest as a referrer of this digest.
    public var subject: String?
    /// `OCI-Chunk-Min-Length`: the minimum size in bytes of every chunk of an upload but the last.
    public var minimumChunkLength: Int64?
    /// The size of the delta from which this node rebuilds a preloaded body.
    public var deltaSize: Int64?

    public init() {}
}

/// A streaming response body that a single consumer reads in order.
public protocol UpstreamBody: Sendable {
    /// Returns the next bytes, which are never empty, or nil at the end of the body.
    func next() async throws(UpstreamFailure) -> ByteBuffer?
    /// Closes the connection unless the body is complete. It may be called at any time and more than once.
    func cancel()
}

/// A successful upstream response.
public struct UpstreamResponse: Sendable {
    public let metadata: UpstreamMetadata
    public let body: any UpstreamBody

    public init(metadata: UpstreamMetadata, body: any UpstreamBody) {
        self.metadata = metadata
        self.body = body
    }
}

/// Sends requests to upstreams. `HTTPUpstreamClient` is the production implementation.
public protocol UpstreamTransport: Sendable {
    /// - Throws: `UpstreamFailure.refused`, including the response body, for any unsuccessful status.
    func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse
    /// Returns whether responses from `origin` are arriving at this moment.
    func isReceiving(from origin: UpstreamOrigin) -> Bool
    /// Returns an address of `origin`, or nil if it has none or is reached through a proxy.
    func directAddress(of origin: UpstreamOrigin) async -> NetworkAddress?
    /// Returns whether the address accepts a TCP connection within five seconds. Nothing is sent on it.
    func answersHandshake(at address: NetworkAddress, port: Int) async -> Bool
}

extension UpstreamTransport {
    public func isReceiving(from origin: UpstreamOrigin) -> Bool { false }
    public func directAddress(of origin: UpstreamOrigin) async -> NetworkAddress? { nil }

    /// Checks whether an upstream is up. Any response except 502, 503 and 504 counts as success, and so
    /// does a lack of response while other responses from the upstream are arriving.
    /// - Throws: The failure if the upstream is down.
    public func probe(_ upstream: Upstream) async throws(UpstreamFailure) {
        try await probe(upstream, reportingTo: nil)
    }

    package func probe(_ upstream: Upstream, reportingTo connection: ConnectionAttempt?)
        async throws(UpstreamFailure)
    {
        let location = upstream.probe.isEmpty ? upstream.base : upstream.base.appending(upstream.probe)
        var request = UpstreamRequest(location, limit: Int64(UpstreamErrorResponse.bodyLimit))
        request.tls = upstream.tls
        request.isProbe = true
        request.connection = connection
        do throws(UpstreamFailure) { try await get(request).body.cancel() } catch {
            switch error {
            case .refused(let refusal) where !(502...504).contains(refusal.status): return
            case .tooLong: return
            // The probe was stuck behind other transfers from the same upstream.
            case .timeout where isReceiving(from: location.origin): return
            case .unreachable where error.silence != nil && isReceiving(from: location.origin): return
            default: throw error
            }
        }
    }
}

extension UpstreamBody {
    /// Reads the whole body into memory. Use it only for requests with a small size limit.
    package func whole() async throws(UpstreamFailure) -> [UInt8] {
        defer { cancel() }
        var bytes: [UInt8] = []
        while let part = try await next() { bytes.append(contentsOf: part.readableBytesView) }
        return bytes
    }
}
