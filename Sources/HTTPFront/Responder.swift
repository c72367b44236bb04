import NIOCore

/// Handles the requests for a set of paths.
public protocol Responder: Sendable {
    /// Returns the response. It is called on the event loop, so it must not block and should be cheap. Use
    /// `.later` for work that has to wait.
    func respond(to request: Request) -> Answer
    /// Returns whether the body of such a request is streamed through `Request.upload`, with no length limit.
    /// Any other body is complete before `respond` is called. Called on the event loop.
    func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool
    /// Returns the client for which a trusted proxy has forwarded the request. Called on the event loop.
    func forwardedClient(of request: Request) -> SocketAddress?
}

extension Responder {
    public func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool { false }
    public func forwardedClient(of request: Request) -> SocketAddress? { nil }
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
