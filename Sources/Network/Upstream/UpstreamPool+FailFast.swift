import Bandwidth
import Support
import Synchronization

/// The `Connectivity` of a pool's servers.
final class ConnectivityTracker: Sendable {
    private let states = Mutex<[UpstreamOrigin: Connectivity]>([:])
    /// The upstreams that one client may need one after the other.
    let group = Mutex<[UpstreamOrigin: Upstream]>([:])
    /// The connect timeout of the last attempt at each server.
    let timeouts = Mutex<[UpstreamOrigin: Duration]>([:])
    /// When a request has last failed because its server was already known to be silent.
    let lastRejection = Mutex<ContinuousClock.Instant?>(nil)

    subscript(origin: UpstreamOrigin) -> Connectivity { states.withLock { $0[origin] } ?? Connectivity() }

    @discardableResult
    func update<Value: Sendable>(_ origin: UpstreamOrigin, _ change: (inout Connectivity) -> Value) -> Value {
        states.withLock { change(&$0[origin, default: Connectivity()]) }
    }

    /// Runs `send`, and records whether its attempt gets a connection.
    /// - Parameter start: the time from which the attempt counts as pending.
    func track<Value>(
        _ attempt: ConnectionAttempt, to origin: UpstreamOrigin, since start: ContinuousClock.Instant,
        _ send: () async throws(UpstreamFailure) -> Value
    ) async throws(UpstreamFailure) -> Value {
        let sent = ContinuousClock.now
        update(origin) { $0.begin(at: start) }
        do {
            let value = try await send()
            attempt.accept()
            return value
        } catch {
            // Other transports give no sign of a connection, so their failures are not recorded.
            let isOfConnection = attempt.hasBegun && (error.isNobodyThere || error == .cancelled)
            if !isOfConnection { attempt.accept() }
            update(origin) { $0.failed(error, since: start, after: .now - sent, now: .now) }
            attempt.isAccepted.fulfil(false)
            throw error
        }
    }

    func attempt(to origin: UpstreamOrigin) -> ConnectionAttempt {
        ConnectionAttempt { timeout in
            self.timeouts.withLock { $0[origin] = timeout }
        } onAccept: {
            self.update(origin) { $0.connected(now: .now) }
        }
    }
}

/// Fails the requests with `failsFast` while their upstream accepts no connections, so that the client can use its next
/// source (Sources/Cache/sources.md, "Failing fast").
extension UpstreamPool {
    /// The part of the connect timeout, and of `UpstreamRetryPolicy.outage`, that such a request waits.
    private static let timeoutFraction = 0.8
    /// How long such a request is pending before the other upstreams of the group are checked.
    private static let checkDelay = Duration.seconds(1)
    private static let pollInterval = Duration.milliseconds(250)
    /// The first request after a pause waits briefly for a silent server, in case the link is back.
    private static let retrialPause = Duration.seconds(1)
    private static let retrialWait = Duration.milliseconds(250)

    /// Names upstreams of requests with `failsFast`. While one keeps a request waiting, the others are checked, so that
    /// their timeouts do not add up.
    package func checkTogether(_ upstreams: [Upstream]) {
        connectivity.group.withLock { group in
            for upstream in upstreams where upstream.hasOwnConnections && group[upstream.base.origin] == nil {
                group[upstream.base.origin] = upstream
            }
        }
    }

    /// Returns whether the last attempts to connect to the upstream have failed, or are overdue.
    package func refusesConnections(_ upstream: Upstream) -> Bool {
        let origin = upstream.base.origin
        return connectivity[origin].failingSince != nil || isOverdue(origin)
    }

    /// Probes the upstream, and records whether it accepts connections.
    func sendProbe(to upstream: Upstream, since start: ContinuousClock.Instant = .now)
        async throws(UpstreamFailure)
    {
        guard upstream.hasOwnConnections else { return try await transport.probe(upstream) }
        let attempt = connectivity.attempt(to: upstream.base.origin)
        try await connectivity.track(attempt, to: upstream.base.origin, since: start) {
            () throws(UpstreamFailure) in try await transport.probe(upstream, reportingTo: attempt)
        }
    }

    func getFailingFast(_ request: UpstreamRequest, from upstream: Upstream) async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        let origin = upstream.base.origin
        let start = ContinuousClock.now
        let check = DeadlineTimer(at: start + Self.checkDelay) {
            // A parent that has accepted the request may be waiting for its own upstream.
            if upstream.isParent || !self.connectivity[origin].hasConnected(since: start) {
                self.checkGroup(besides: origin, since: start)
            }
        }
        defer { check.cancel() }
        guard upstream.hasOwnConnections else { return try await send(request, to: upstream) }
        while true {
            if let response = try await sendIfConnected(request, to: upstream) { return response }
            // Early in an outage, the upstream may just be restarting.
            let state = connectivity[origin]
            let end = min(state.failingSince ?? start, start) + retryPolicy.outage * Self.timeoutFraction
            guard request.restDeadline != nil, !isOverdue(origin), .now + Self.pollInterval < end else {
                throw giveUp(on: upstream, since: start)
            }
            do { try await Task.sleep(for: Self.pollInterval) } catch { throw .cancelled }
        }
    }

    /// Returns nil if the request gets no connection in time.
    private func sendIfConnected(_ request: UpstreamRequest, to upstream: Upstream)
        async throws(UpstreamFailure) -> UpstreamResponse?
    {
        let origin = upstream.base.origin
        let start = ContinuousClock.now
        let isKnownSilent = isOverdue(origin)
        func reject() -> UpstreamResponse? {
            if isKnownSilent { connectivity.lastRejection.withLock { $0 = .now } }
            return nil
        }
        if isKnownSilent, let last = connectivity.lastRejection.withLock({ $0 }),
            start - last < Self.retrialPause
        {
            return reject()
        }
        let earliestEnd = isKnownSilent ? start + Self.retrialWait : start
        let attempt = connectivity.attempt(to: origin)
        let result = OneShot<Result<UpstreamResponse, UpstreamFailure>>()
        let sending = Task { [skipsBreaker = refusesConnections(upstream)] in
            var request = request
            request.connection = attempt
            do throws(UpstreamFailure) {
                let response = try await send(request, to: upstream, skipsBreaker: skipsBreaker)
                if !result.fulfil(.success(response)) { response.body.cancel() }
            } catch {
                result.fulfil(.failure(error))
            }
            // The circuit breaker may have ended the request before it was sent.
            attempt.isAccepted.fulfil(true)
        }
        while attempt.isAccepted.current == nil, !Task.isCancelled {
            let limit = silenceLimit(of: origin).map { max($0, earliestEnd) }
            // The abandoned request runs to its end, so that the pool learns its real outcome.
            if let limit, limit <= .now, result.fulfil(.failure(.cancelled)) { return reject() }
            let next = ContinuousClock.now + Self.pollInterval
            _ = try? await attempt.isAccepted.value(until: min(limit ?? next, next))
        }
        guard let outcome = try? await result.value() else {
            sending.cancel()
            if !result.fulfil(.failure(.cancelled)) { try? result.current?.get().body.cancel() }
            throw .cancelled
        }
        return attempt.isAccepted.current == false ? nil : try outcome.get()
    }

    private func isOverdue(_ origin: UpstreamOrigin) -> Bool {
        silenceLimit(of: origin).map { $0 <= .now } ?? false
    }

    /// Returns when a silence of the server makes requests fail, or nil if it is not silent.
    private func silenceLimit(of origin: UpstreamOrigin) -> ContinuousClock.Instant? {
        guard let since = connectivity[origin].silentSince(now: .now),
            let timeout = connectivity.timeouts.withLock({ $0[origin] }), !transport.isReceiving(from: origin)
        else { return nil }
        return since + timeout * Self.timeoutFraction
    }

    /// Returns a failure that no caller retries.
    private func giveUp(on upstream: Upstream, since start: ContinuousClock.Instant) -> UpstreamFailure {
        let state = connectivity[upstream.base.origin]
        let silence = state.silentSince(now: .now).map { ContinuousClock.now - $0 }
        responses.update(upstream) { $0.failed(since: start) }
        // Its probes find the end of the silence, for which most requests do not wait.
        if isOverdue(upstream.base.origin) { presumeSilent(upstream) }
        let cause =
            state.failure ?? .timeout(upstream: upstream.name, phase: .connecting, after: silence ?? .zero)
        return .backingOff(
            upstream: upstream.name, retryIn: .seconds(2), cause: cause.description, silence: silence)
    }

    private func checkGroup(besides origin: UpstreamOrigin, since start: ContinuousClock.Instant) {
        for (other, upstream) in connectivity.group.withLock({ $0 })
        where other != origin && connectivity.update(other, { $0.admitCheck(now: .now) }) {
            Task { try? await sendProbe(to: upstream, since: start) }
        }
    }
}

extension Upstream {
    /// False for Git, a parent in the cluster and a client node's site, whose transports detect outages themselves.
    var hasOwnConnections: Bool {
        base.origin.scheme != .git && base.origin != .site && base.origin != .cluster
    }
}
