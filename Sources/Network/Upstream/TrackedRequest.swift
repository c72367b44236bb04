import Bandwidth
import Synchronization

/// What the `ConnectionMonitor` of a connection needs to know about one attempt of a request.
///
/// AsyncHTTPClient does not reveal which connection carries a request. The request therefore has a header with
/// its ID, which the monitor removes before the request is sent.
final class TrackedRequest: Sendable {
    static let header = "edgenode-tracked-request"
    private static let count = Atomic<UInt64>(0)

    let id = String(TrackedRequest.count.wrappingAdd(1, ordering: .relaxed).newValue)
    let origin: UpstreamOrigin
    /// The additional TLS settings for `origin`.
    let tls: UpstreamTLS?
    let isLongPoll: Bool
    /// Whether the request may be sent again if its connection turns out to be dead.
    let isRepeatable: Bool
    /// Whether the request changes nothing, so that it may be sent again on a mere suspicion.
    let isReadOnly: Bool
    /// Whether the request was sent on a connection that had carried an earlier one.
    let isOnReusedConnection = Atomic(false)
    let connection: ConnectionAttempt?
    private let flow: Flow?

    /// Whether no client waits for the response. This changes when a client joins a prefetch.
    var isBackground: Bool { !isLongPoll && (flow?.priority ?? .client) != .client }

    /// Takes the priority from the current task.
    init(_ request: UpstreamRequest, to origin: UpstreamOrigin) {
        self.origin = origin
        connection = request.connection
        tls = origin == request.redirectedFrom ?? request.url.origin ? request.tls : nil
        flow = Flow.current ?? (Flow.isPrefetch ? Flow(.brief) : nil)
        isLongPoll = request.longPoll != nil
        // A chunk of an upload could be appended twice, and the ticket of a long poll is valid only once.
        isRepeatable = !request.isPart && request.longPoll == nil
        isReadOnly = request.method == .get || request.method == .head
    }
}
