import Bandwidth
import Support
import Synchronization

/// Fails the requests with `failsFast` while their upstream accepts no connections, so that the client can use its next
/// source (Sources/Cache/sources.md, "Failing fast").
extension UpstreamPool {
    /// How long such a request is pending before the other upstreams of the group are checked.
    private static let checkDelay = Duration.seconds(1)
    /// The pause between the attempts at a server that refuses connections.
    private static let retryPause = Duration.milliseconds(250)
    /// The first request after a pause waits briefly for a silent server, in case the link is back.
    private static let retrialPause = Duration.seconds(1)
    private static let retrialWait = Duration.milliseconds(250)

    /// Names upstreams of requests with `failsFast`. While one keeps a request waiting, the others are checked, so that
    /// their timeouts do not add up.
    package func checkTogether(_ upstreams: [Upstream]) {
        group.withLock { $0.formUnion(upstreams.filter(\.hasOwnConnections)) }
    }

    func getFailingFast(_ request: UpstreamRequest, from upstream: Upstream) async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        let monitor = monitor(of: upstream)
        let start = clock.now
        let check = DeadlineTimer(at: start + Self.checkDelay) {
            let health = monitor.health
            // A parent that has accepted the request may be waiting for its own upstream.
            guard upstream.isParent || health.unconnectedSince != nil || health.refusesConnections else {
                return
            }
            for other in self.group.withLock({ $0 }) where other != upstream {
                self.monitor(of: other).handle(.connectionCheckWanted(since: start))
            }
        }
        defer { check.cancel() }
        guard upstream.hasOwnConnections else { return try await send(request, to: upstream) }
        while true {
            var cause: UpstreamFailure?
            if let response = try await sendIfConnected(request, to: monitor, cause: &cause) {
                return response
            }
            // Early in an outage, the upstream may just be restarting.
            let health = monitor.health
            let restartTime = retryPolicy.outage * UpstreamHealth.failFastFraction
            let end = min(health.link.failingSince ?? start, start) + restartTime
            let next = clock.now + Self.retryPause
            guard request.restDeadline != nil, !health.isOverdue, next < end else {
                throw giveUp(on: monitor, cause: cause)
            }
            do { try await clock.sleep(until: next, tolerance: nil) } catch { throw .cancelled }
        }
    }

    /// Returns nil if the request gets no connection in time.
    /// - Parameter cause: set if the attempt has failed by then.
    private func sendIfConnected(
        _ request: UpstreamRequest, to monitor: UpstreamMonitor, cause: inout UpstreamFailure?
    ) async throws(UpstreamFailure) -> UpstreamResponse? {
        let start = clock.now
        let health = monitor.health
        func reject() -> UpstreamResponse? {
            if health.isOverdue { lastRejection.withLock { $0 = clock.now } }
            return nil
        }
        if health.isOverdue, let last = lastRejection.withLock({ $0 }), start - last < Self.retrialPause {
            return reject()
        }
        let attempt = ConnectionAttempt()
        let result = OneShot<Result<UpstreamResponse, UpstreamFailure>>()
        let sending = Task { [isProbe = health.refusesConnections] in
            var request = request
            request.connection = attempt
            do throws(UpstreamFailure) {
                let response = try await send(request, to: monitor.upstream, evenIfDown: isProbe)
                if !result.fulfil(.success(response)) { response.body.cancel() }
            } catch {
                result.fulfil(.failure(error))
            }
            // The request may have ended before it was sent.
            if attempt.isAccepted.fulfil(true) { monitor.handle(.timer) }
        }
        // Most requests have a connection by then, and need not follow every change of the health.
        if (try? await attempt.isAccepted.value(until: start + Self.retrialWait, clock: clock)) == nil {
            _ = try? await monitor.wait { $0.isOverdue || attempt.isAccepted.current != nil }
            // The abandoned request runs to its end, so that the pool learns its real outcome.
            if attempt.isAccepted.current == nil, !Task.isCancelled, result.fulfil(.failure(.cancelled)) {
                return reject()
            }
        }
        guard let outcome = try? await result.value() else {
            sending.cancel()
            if !result.fulfil(.failure(.cancelled)) { try? result.current?.get().body.cancel() }
            throw .cancelled
        }
        guard attempt.isAccepted.current == false, case .failure(let failure) = outcome else {
            return try outcome.get()
        }
        cause = failure
        return nil
    }

    /// Returns a failure that no caller retries.
    private func giveUp(on monitor: UpstreamMonitor, cause: UpstreamFailure?) -> UpstreamFailure {
        let name = monitor.upstream.name
        let health = monitor.health
        let silence = health.unconnectedSince.map { clock.now - $0 }
        // Its probes find the end of the silence, for which most requests do not wait.
        if health.isOverdue { monitor.handle(.doubted(delay: .zero)) }
        let cause =
            cause ?? health.failure?.cause
            ?? .timeout(upstream: name, phase: .connecting, after: silence ?? .zero)
        return .backingOff(upstream: name, retryIn: .seconds(2), cause: cause.description, silence: silence)
    }
}

extension UpstreamHealth {
    /// Whether the last attempts to connect have failed, or are overdue.
    package var refusesConnections: Bool { link.failingSince != nil || isOverdue }
}
