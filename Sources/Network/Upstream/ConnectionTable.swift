import Bandwidth
import NIOCore
import Synchronization

/// The state that the connections of one `HTTPUpstreamClient` share.
final class ConnectionTable: Sendable {
    private struct State {
        /// The requests that wait for a connection or for response headers, by ID.
        var requests: [String: TrackedRequest] = [:]
        var idle: [ObjectIdentifier: (channel: any Channel, origin: UpstreamOrigin)] = [:]
        var lastOrigin: UpstreamOrigin?
    }

    private let state = Mutex(State())
    private let link: LinkBytes
    private let parents: Set<UpstreamOrigin>

    init(link: LinkBytes, parents: Set<UpstreamOrigin>) {
        self.link = link
        self.parents = parents
    }

    /// The origin of the latest request, for which a new connection was most likely opened.
    var lastOrigin: UpstreamOrigin? { state.withLock { $0.lastOrigin } }

    func add(_ request: TrackedRequest) {
        state.withLock { state in
            state.requests[request.id] = request
            state.lastOrigin = request.origin
        }
    }

    func remove(_ request: TrackedRequest) { state.withLock { $0.requests[request.id] = nil } }

    func request(id: String) -> TrackedRequest? { state.withLock { $0.requests[id] } }

    func addIdle(_ channel: any Channel, to origin: UpstreamOrigin) {
        state.withLock { $0.idle[ObjectIdentifier(channel)] = (channel, origin) }
    }

    func removeIdle(_ channel: any Channel) { state.withLock { $0.idle[ObjectIdentifier(channel)] = nil } }

    /// Closes the idle connections to `origin`, and returns once they have left the pool. What kills one
    /// connection, such as a new address, usually kills them all, and trying each would cost a timeout.
    func closeIdle(to origin: UpstreamOrigin) async {
        let channels = state.withLock { $0.idle.values.filter { $0.origin == origin }.map(\.channel) }
        for channel in channels {
            try? await channel.eventLoop.flatSubmit {
                guard self.state.withLock({ $0.idle[ObjectIdentifier(channel)] != nil }) else {
                    return channel.eventLoop.makeSucceededVoidFuture()
                }
                DeadConnectionDetector.abort(channel)
                return channel.closeFuture
            }.get()
        }
    }

    /// Counts IP bytes that were exchanged with `origin`.
    func count(received: Int, sent: Int, with origin: UpstreamOrigin?) {
        let source: TrafficSource = origin.map(parents.contains) == true ? .parent : .upstream
        link.received.add(source, received)
        link.sent.add(source, sent)
    }
}
