import NIOCore

/// One finished request, for the access log.
public struct AccessRecord: Sendable {
    public var id: UInt64
    public var method: HTTPMethod
    /// The request target as sent, including the query.
    public var target: String
    public var status: Int
    /// Body bytes handed to the socket.
    public var bytes: Int64
    /// The time from the last byte of the request to the last byte of the response.
    public var duration: Duration
    public var servedFrom: Response.Source?
    public var client: SocketAddress?
    public var userAgent: String?
    public var outcome: Outcome

    public enum Outcome: String, Sendable {
        case complete
        /// The client disconnected.
        case aborted
        /// The body could not be completed, so the connection was closed early.
        case truncated
    }

    init(_ exchange: Exchange, _ outcome: Outcome, bytes: Int64) {
        let request = exchange.request
        let started = exchange.started.uptimeNanoseconds
        id = request.id
        method = request.method
        target = request.query.map { "\(request.target)?\($0)" } ?? request.target
        status = exchange.status
        self.bytes = bytes
        duration = .nanoseconds(started == 0 ? 0 : NIODeadline.now().uptimeNanoseconds - started)
        servedFrom = exchange.servedFrom
        client = exchange.forwardedClient ?? request.remoteAddress
        userAgent = request.headers["User-Agent"]
        self.outcome = outcome
    }
}
