/// The head of a request, including its body framing and connection options.
package struct RequestHead: Sendable, Equatable {
    package enum Body: Sendable, Equatable {
        case none
        /// The Content-Length, which is greater than 0.
        case length(Int64)
        case chunked
    }

    package var method: HTTPMethod
    package var target: String
    package var query: String?
    package var headers: Headers
    /// 1 for HTTP/1.1 (and for any later 1.x), 0 for HTTP/1.0.
    package var minorVersion: Int
    /// Whether the client allows the connection to be reused.
    package var keepAlive: Bool
    package var expectsContinue: Bool
    package var body: Body
    /// Whether the body is streamed to the responder. `RequestParser.Limits.body` then does not apply.
    package var isUpload = false
}

/// The reason why the server itself rejects a request. The connection closes after the response, because the
/// start of the next request is unknown or cannot be trusted.
package struct RequestRejection: Error, Sendable, Equatable {
    package let status: Status
    package let reason: RejectReason
    /// A one-sentence explanation for the user.
    package let explanation: String

    init(_ code: Int, _ reason: RejectReason, _ explanation: String) {
        status = Status(code)
        self.reason = reason
        self.explanation = explanation
    }

    static func malformed(_ explanation: String) -> RequestRejection {
        RequestRejection(400, .malformed, explanation)
    }
}
