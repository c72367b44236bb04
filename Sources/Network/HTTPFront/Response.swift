import NIOCore
import Support

/// An HTTP response: a status, headers, and a body that is in memory, in a file or streamed.
///
/// The server adds `Content-Length` or chunked framing, `Date` and `Connection`, and removes any of these
/// except `Date` from the given headers. If `ETag` or `Last-Modified` is set, it handles conditional
/// requests. For a 200 with a `.bytes`, `.array` or `.file` body, it also handles `Range` and `HEAD`.
/// A response without a `Content-Security-Policy` gets the policy `sandbox`.
public struct Response: Sendable {
    public var status: Status
    public var headers: Headers
    public var body: Body
    /// The source of the content, for the access log and metrics. Nil for responses that carry no content.
    public var servedFrom: Source?
    /// Allows the server to cache this response. It applies only to bodies in memory or in a single file.
    package var reuse: (any ResponseReuse)?
    package var delivery: (any DeliveryObserver)?

    public enum Body: Sendable {
        /// No body. To answer HEAD without having the body, set `Content-Length` in the headers. The server
        /// keeps that header only for this case and only for HEAD.
        case none
        case bytes(ByteBuffer)
        /// A small body in the store's representation. It is copied once, into the buffer with the head.
        case array([UInt8])
        /// Sent by `sendfile` on plain HTTP.
        case file(FileSlice)
        /// A body that is pulled as fast as the client reads it. Without a length, it is chunked. If the
        /// producer delivers more or fewer bytes than `length`, the connection is closed.
        case stream(length: Int64?, any BodyProducer)
    }

    /// The source of a response's content.
    public enum Source: Int, MetricLabel {
        /// Already in this node's store when the request arrived.
        case local
        /// Joined a download that another request had started.
        case inFlight
        /// Fetched from another node of the cluster.
        case peer
        /// Fetched from upstream for this request.
        case upstream
    }

    public init(status: Status, headers: Headers = [:], body: Body = .none, servedFrom: Source? = nil) {
        self.status = status
        self.headers = headers
        self.body = body
        self.servedFrom = servedFrom
    }

    /// Returns a JSON response that must not be cached.
    package static func json(_ bytes: [UInt8], status: Status = .ok) -> Response {
        Response(
            status: status, headers: ["Content-Type": "application/json", "Cache-Control": "no-store"],
            body: .array(bytes))
    }

    /// Returns a short human-readable `text/plain` response that ends in a newline.
    public static func text(_ status: Status, _ text: String, headers: Headers = [:]) -> Response {
        var headers = headers
        headers["Content-Type"] = "text/plain; charset=utf-8"
        let line = text.hasSuffix("\n") ? text : text + "\n"
        return Response(status: status, headers: headers, body: .array(Array(line.utf8)))
    }
}

/// Produces a body part by part, as fast as the client reads it.
///
/// Calls to `next()` never overlap. They do not run on an event loop and may suspend.
public protocol BodyProducer: Sendable {
    /// Returns the next part, or nil at the end. Empty parts are skipped. Throwing means that the body cannot
    /// be completed. The connection is then closed before Content-Length is reached, or without the last
    /// chunk, so that the client does not mistake the body for complete.
    func next() async throws -> BodyPart?

    /// Signals that the body will not be read to its end, because the client disconnected, sent HEAD or
    /// already had the body. It is called at most once, on an event loop (so it must not block), and never
    /// after `next()` returned nil or threw. It may be called during a pending `next()`, whose task is then
    /// cancelled too.
    func cancelled()
}

/// A piece of a streamed body.
public enum BodyPart: Sendable {
    case bytes(ByteBuffer)
    /// Sent by `sendfile` on plain HTTP; the bytes must be in the file already.
    case file(FileSlice)
}
