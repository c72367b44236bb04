import Bandwidth
import NIOCore
import Synchronization

/// The state that the connections of one `HTTPUpstreamClient` share.
final class ConnectionTable: Sendable {
    private struct Connection {
        let channel: any Channel
        let origin: UpstreamOrigin
    }

    private struct State {
        /// The requests that wait for a connection or for response headers, by ID.
        var requests: [String: TrackedRequest] = [:]
        var lastOrigin: UpstreamOrigin?
        var idle: [ObjectIdentifier: Connection] = [:]
        /// The connections that carry a request other than a long poll.
        var busy: [ObjectIdentifier: Connection] = [:]
        var estimates: [UpstreamOrigin: LinkEstimate] = [:]
    }

    /// Returns the bandwidth limit in bytes per second, or 0 if unlimited.
    let rate: @Sendable () -> Int64
    let windows = BackgroundWindows()
    private let state = Mutex(State())
    private let link: LinkBytes
    private let parents: Set<UpstreamOrigin>
    private let connectTimeout: Duration
    private let deadTimeout: Duration

    init(_ configuration: HTTPUpstreamClient.Configuration) {
        rate = configuration.rate
        link = configuration.link
        parents = configuration.parents
        connectTimeout = configuration.connectTimeout
        deadTimeout = max(configuration.connectTimeout, DeadConnectionDetector.timeout)
    }

    // MARK: requests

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

    // MARK: connections

    var busyCount: Int { state.withLock { $0.busy.count } }

    func add(_ channel: any Channel, to origin: UpstreamOrigin, isIdle: Bool) {
        let connection = Connection(channel: channel, origin: origin)
        state.withLock { state in
            state.idle[ObjectIdentifier(channel)] = isIdle ? connection : nil
            state.busy[ObjectIdentifier(channel)] = isIdle ? nil : connection
        }
    }

    func remove(_ channel: any Channel) {
        state.withLock { state in
            state.idle[ObjectIdentifier(channel)] = nil
            state.busy[ObjectIdentifier(channel)] = nil
        }
    }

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

    // MARK: measurements

    func isParent(_ origin: UpstreamOrigin) -> Bool { parents.contains(origin) }

    /// Counts IP bytes that were exchanged with `origin`.
    func count(received: Int, sent: Int, with origin: UpstreamOrigin?) {
        let source: TrafficSource = origin.map(parents.contains) == true ? .parent : .upstream
        link.received.add(source, received)
        link.sent.add(source, sent)
    }

    /// Records that bytes of a response have arrived. If the round trip changes the dead-connection timeout,
    /// all transfers from `origin` get the new one, because those that wait behind a growing queue take no
    /// measurements of their own.
    func record(roundTrip: Duration, from origin: UpstreamOrigin) {
        let now = ContinuousClock.now
        let (timeout, affected): (Duration, [Connection]) = state.withLock { state in
            if state.estimates[origin] == nil {
                state.estimates = state.estimates.filter { $0.value.roundTrip(now: now) != nil }
            }
            var estimate = state.estimates[origin] ?? LinkEstimate()
            let before = estimate.deadConnectionTimeout(atLeast: deadTimeout, now: now)
            estimate.record(roundTrip: roundTrip, now: now)
            state.estimates[origin] = estimate
            let after = estimate.deadConnectionTimeout(atLeast: deadTimeout, now: now)
            return (after, after == before ? [] : state.busy.values.filter { $0.origin == origin })
        }
        for connection in affected { DeadConnectionDetector.setTimeout(timeout, on: connection.channel) }
    }

    func isReceiving(from origin: UpstreamOrigin) -> Bool { estimate(of: origin).isReceiving(now: .now) }

    func isSlow(_ origin: UpstreamOrigin) -> Bool {
        estimate(of: origin).isSlow(for: connectTimeout, now: .now)
    }

    func roundTrip(to origin: UpstreamOrigin) -> Duration? { estimate(of: origin).roundTrip(now: .now) }

    func deadConnectionTimeout(for origin: UpstreamOrigin?) -> Duration {
        origin.map { estimate(of: $0).deadConnectionTimeout(atLeast: deadTimeout, now: .now) } ?? deadTimeout
    }

    private func estimate(of origin: UpstreamOrigin) -> LinkEstimate {
        state.withLock { $0.estimates[origin] } ?? LinkEstimate()
    }
}
