import Support

/// The HTTP server's metrics. To add a metric, add a property; all properties are rendered in declaration
/// order.
public final class HTTPServerMetrics: MetricGroup {
    public let connections = Gauge("edgenode_http_connections", "Open client connections.")
    public let accepted = Counter("edgenode_http_connections_total", "Client connections accepted.")
    public let refusedConnections = Counter(
        "edgenode_http_connections_refused_total", "Client connections refused at the connection limit.")
    public let requestsInFlight = Gauge("edgenode_http_requests_in_flight", "Requests in progress.")
    public let responses = LabeledCounter<StatusClass>(
        "edgenode_http_responses_total", "Responses, by status class.", label: "class")
    public let rejected = LabeledCounter<RejectReason>(
        "edgenode_http_rejected_total", "Requests rejected before routing, by reason.", label: "reason")
    public let aborted = Counter(
        "edgenode_http_aborted_total", "Responses aborted because the client disconnected.")
    public let truncated = Counter(
        "edgenode_http_truncated_total", "Responses truncated because their body could not be completed.")
    public let coldReads = Counter(
        "edgenode_http_cold_reads_total", "File reads that missed the page cache while sending.")

    public let waits = Histogram(
        "edgenode_http_wait_seconds",
        "Time to first byte of responses that had to wait, such as for an upstream.")

    public let hits = LabeledCounter<Response.Source>(
        "edgenode_served_total", "Content responses, by source.", label: "source")
    public let bytes = LabeledCounter<Response.Source>(
        "edgenode_served_bytes_total", "Content body bytes sent, by source.", label: "source")

    public init() {}

    func count(_ answer: ResponseCount) {
        if answer.status > 0 { responses.add(StatusClass(code: answer.status)) }
        if let source = answer.servedFrom {
            hits.add(source)
            bytes.add(source, Int(answer.bytes))
        }
    }
}

/// The first digit of a status code.
public enum StatusClass: Int, MetricLabel {
    case success, redirect, clientError, serverError

    init(code: Int) {
        switch code {
        case ..<300: self = .success
        case ..<400: self = .redirect
        case ..<500: self = .clientError
        default: self = .serverError
        }
    }

    public var label: String {
        switch self {
        case .success: "2xx"
        case .redirect: "3xx"
        case .clientError: "4xx"
        case .serverError: "5xx"
        }
    }
}

/// Why the server itself refused a request.
public enum RejectReason: Int, MetricLabel {
    /// The request is not HTTP/1.x or violates RFC 9112.
    case malformed
    /// The target, headers or body exceed a limit.
    case tooLarge
    /// The head or body did not arrive in time.
    case timeout
    /// The client used the node as a forward proxy, with `CONNECT` or with proxy headers and another server's
    /// address.
    case proxying
    /// A method, coding or expectation that the server does not know.
    case unsupported
}
