import NIOCore

/// A request that writes to an upstream, used to push images to a registry.
public struct UpstreamWriteRequest: Sendable, Equatable {
    public enum Verb: String, Sendable {
        /// Queries the progress of an upload.
        case get = "GET"
        case post = "POST"
        case put = "PUT"
        case patch = "PATCH"
        case delete = "DELETE"
    }

    public enum Body: Sendable {
        case none
        case bytes([UInt8])
        case parts(UpstreamRequestBody, length: Int64)
    }

    public var verb: Verb
    public var contentType: String?
    /// `<first>-<last>` if the body is one chunk of an upload (OCI distribution specification 1.1, "Pushing a
    /// blob in chunks").
    public var contentRange: String?
    public var body: Body
    /// The time that the bandwidth limit may add to the request.
    var throttlingSeconds: Int64 = 0

    public init(
        _ verb: Verb, contentType: String? = nil, contentRange: String? = nil, body: Body = .none
    ) {
        (self.verb, self.contentType, self.contentRange, self.body) = (verb, contentType, contentRange, body)
    }

    /// The body size in bytes.
    var length: Int64 {
        switch body {
        case .none: 0
        case .bytes(let bytes): Int64(bytes.count)
        case .parts(_, let length): length
        }
    }

    /// The timeout for the whole request. The kernel closes a dead connection sooner.
    var timeout: Duration { .seconds(60 + min((length >> 10) + throttlingSeconds, 7 * 86400)) }

    /// Bodies are compared by their length alone.
    public static func == (one: UpstreamWriteRequest, other: UpstreamWriteRequest) -> Bool {
        (one.verb, one.contentType, one.contentRange, one.length)
            == (other.verb, other.contentType, other.contentRange, other.length)
    }
}

/// A streaming request body. Each attempt reads it from the beginning.
public struct UpstreamRequestBody: AsyncSequence, Sendable {
    public typealias Element = ByteBuffer
    /// Returns the next bytes, or nil at the end.
    public typealias Next = @Sendable () async throws -> ByteBuffer?

    let begin: @Sendable () -> Next

    public init(_ begin: @escaping @Sendable () -> Next) { self.begin = begin }

    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let part: Next
        public mutating func next() async throws -> ByteBuffer? { try await part() }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(part: begin()) }
}
