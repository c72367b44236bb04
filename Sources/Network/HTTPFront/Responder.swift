import NIOCore

/// Handles the requests for a set of paths.
public protocol Responder: Sendable {
    /// Returns the response. It is called on the event loop, so it must not block and should be cheap. Use
    /// `.later` for work that has to wait.
    func respond(to request: Request) -> Answer
    /// Returns whether the body of such a request is streamed through `Request.upload`.
    /// Any other body is complete before `respond` is called. Called on the event loop.
    func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool
    /// Returns the client for which a trusted proxy has forwarded the request. Called on the event loop.
    func forwardedClient(of request: Request) -> SocketAddress?
    /// Returns the response that `respond` would give to every GET of `target` without credentials, whatever the
    /// client and its other headers. Returns nil if `respond` must decide. Called on the event loop.
    /// - Parameter target: the bytes between the method and the version, which have not been validated.
    func publicFile(at target: UnsafeRawBufferPointer) -> PublicFile?
}

extension Responder {
    public func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool { false }
    public func forwardedClient(of request: Request) -> SocketAddress? { nil }
    public func publicFile(at target: UnsafeRawBufferPointer) -> PublicFile? { nil }
}

/// A small local file that any client may read. It is served without building a `Request` or a `Response`.
public struct PublicFile {
    /// The response headers, without those that the server adds.
    let headers: Headers
    let bytes: [UInt8]

    /// Returns nil if the body is too large to be written together with the head.
    package init?(headers: Headers, bytes: [UInt8]) {
        guard bytes.count <= PreparedResponse.inlined else { return nil }
        (self.headers, self.bytes) = (headers, bytes)
    }
}

/// An immediate response, or the asynchronous work that produces one.
public enum Answer: Sendable {
    /// The request is handled entirely on the event loop.
    case now(Response)
    /// Runs as a task, which is cancelled if the client disconnects.
    case later(@Sendable () async -> Response)
}

extension Answer {
    /// Waits for the response.
    package func response() async -> Response {
        switch self {
        case .now(let response): response
        case .later(let make): await make()
        }
    }
}
