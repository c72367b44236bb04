import Support
import Synchronization

/// Reads the health of a pool's upstreams, or waits for it to change.
extension UpstreamPool {
    /// How long a request waits at most for a probe during a long outage.
    private static let lateTimeout = Duration.seconds(2)
    /// For this long, a failure answers `responds` without another probe.
    private static let failureLifetime = Duration.milliseconds(250)
    /// The client closes an idle connection a little later.
    private static let connectionLifetime = Duration.seconds(55)

    /// The upstreams that clients have needed, sorted by name.
    package var health: [(upstream: String, health: UpstreamHealth)] {
        monitors.withLock { Array($0.values) }.map { (upstream: $0.upstream.name, health: $0.health) }
            .filter(\.health.isUsed).sorted { $0.upstream < $1.upstream }
    }

    package func health(of upstream: Upstream) -> UpstreamHealth { monitor(of: upstream).health }

    /// Returns whether all of the upstreams are silent. Their probes then continue for `UpstreamHealth.silenceMemory`.
    package func areSilent(_ upstreams: [Upstream]) -> Bool {
        let monitors = upstreams.map(monitor)
        guard monitors.allSatisfy({ $0.health.state.isSilent }) else { return false }
        for monitor in monitors { monitor.handle(.silenceUsed) }
        return true
    }

    /// Returns when one of the upstreams has last ended a silence.
    package func lastRecovery(of upstreams: [Upstream]) -> ContinuousClock.Instant? {
        upstreams.compactMap { health(of: $0).lastRecovery }.max()
    }

    /// Returns once all of the upstreams are silent, for a client that has been waiting for them since `start`.
    /// - Throws: `UpstreamFailure.cancelled`.
    package func waitForSilence(of upstreams: [Upstream], since start: ContinuousClock.Instant)
        async throws(UpstreamFailure)
    {
        let monitors = upstreams.map(monitor)
        let ids = monitors.map { $0.begin(.client, since: start) }
        defer { for (monitor, id) in zip(monitors, ids) { monitor.handle(.ended(id, .inconclusive)) } }
        while let living = monitors.first(where: { !$0.health.state.isSilent }) {
            try await living.wait(for: \.state.isSilent)
        }
    }

    /// Presumes that the upstream is silent, unless it answers a probe within `delay` or the time that its link needs.
    package func doubt(_ upstream: Upstream, for delay: Duration) {
        // The transport of a client node knows by itself whether the site is down.
        if upstream.base.origin != .site { monitor(of: upstream).handle(.doubted(delay: delay)) }
    }

    /// Records that the upstream has answered a request that did not pass through the pool.
    package func recordAnswer(of upstream: Upstream) {
        let monitor = monitor(of: upstream)
        monitor.handle(.ended(monitor.begin(.client, since: clock.now), .answered(isTimed: false)))
    }

    /// Opens a connection for a request that will follow soon, unless there probably is one. A failure starts no
    /// outage, because only the request can tell.
    package func connectAhead(to upstream: Upstream) {
        let monitor = monitor(of: upstream)
        let health = monitor.health
        guard !health.state.isFailing, !health.hasAnswered(since: clock.now - Self.connectionLifetime) else {
            return
        }
        monitor.handle(.connectionCheckWanted(since: clock.now))
    }

    /// Probes the upstream now, whatever its state.
    /// - Returns: false if it is down or silent.
    package func responds(_ upstream: Upstream) async -> Bool {
        guard upstream.base.origin != .site else { return true }
        let monitor = monitor(of: upstream)
        let health = monitor.health
        if health.state.isFailing, let time = health.failure?.time, clock.now - time < Self.failureLifetime {
            return false
        }
        return (try? await probe(monitor, waitingAtLeast: .zero)) ?? true
    }

    /// Returns once a request may be sent to the upstream.
    /// - Parameter deadline: how long the request may wait for the end of an outage. If nil, it waits for one probe at most.
    func admit(to monitor: UpstreamMonitor, until deadline: ContinuousClock.Instant?)
        async throws(UpstreamFailure)
    {
        let upstream = monitor.upstream
        // The transport of a client node fails at once during an outage, and notices its end sooner.
        guard upstream.base.origin != .site else { return }
        while true {
            let health = monitor.health
            guard let outageStart = health.outageStart else { return }
            if let restEnd = health.restEnd, restEnd > clock.now {
                guard let deadline, restEnd < deadline else { break }
                try await monitor.wait(before: restEnd) { !$0.state.isDown }
                continue
            }
            // Early in an outage the upstream may just be restarting. Later, one failed probe is conclusive.
            let restartEnd = outageStart + retryPolicy.outage
            let left = deadline.map { $0 - clock.now } ?? .zero
            if try await probe(
                monitor, waitingAtLeast: clock.now > restartEnd ? min(left, Self.lateTimeout) : left)
            {
                return
            }
            guard let deadline, clock.now < min(deadline, restartEnd) else { break }
        }
        metrics[upstream.name].errors.add(.refused)
        let health = monitor.health
        let cause = health.failure?.cause
        throw .backingOff(
            upstream: upstream.name,
            retryIn: health.restEnd.map { $0 - clock.now } ?? retryPolicy.initialBackoff,
            cause: cause?.description,
            silence: cause?.silence == nil ? nil : health.outageStart.map { clock.now - $0 })
    }

    /// Returns true if the upstream answers, and false if a probe fails or the upstream is silent.
    private func probe(_ monitor: UpstreamMonitor, waitingAtLeast timeout: Duration)
        async throws(UpstreamFailure)
        -> Bool
    {
        let start = clock.now
        let id = monitor.begin(.client, since: start)
        defer { monitor.handle(.ended(id, .inconclusive)) }
        monitor.handle(.probeWanted)
        func isDecided(_ health: UpstreamHealth) -> Bool {
            health.showsLife(since: start)
                || health.state.isDown && health.failure.map { $0.time >= start } == true
        }
        try await monitor.wait(before: start + max(timeout, monitor.health.probeAllowance), for: isDecided)
        return try await monitor.wait { isDecided($0) || $0.state.isSilent }.showsLife(since: start)
    }

    func monitor(of upstream: Upstream) -> UpstreamMonitor {
        monitors.withLock { monitors in
            if let monitor = monitors[upstream] { return monitor }
            let monitor = UpstreamMonitor(upstream, in: environment)
            monitors[upstream] = monitor
            return monitor
        }
    }
}
