import Support
import Synchronization

/// The `Responsiveness` of a pool's upstreams.
final class ResponseTracker: Sendable {
    private let states = Mutex<[Upstream: Responsiveness]>([:])
    private let lastBytes = Mutex<ContinuousClock.Instant?>(nil)
    let probes = SingleFlight<Upstream, Bool>()
    let watchers = SingleFlight<Upstream, Void>()

    subscript(upstream: Upstream) -> Responsiveness { states.withLock { $0[upstream] } ?? Responsiveness() }

    func update(_ upstream: Upstream, _ change: (inout Responsiveness) -> Void) {
        states.withLock { change(&$0[upstream, default: Responsiveness()]) }
    }

    func noteBytes() { lastBytes.withLock { $0 = .now } }

    /// Returns whether the upstream has responded since `start`, or may be queued behind another download.
    func showsLife(_ upstream: Upstream, since start: ContinuousClock.Instant) -> Bool {
        self[upstream].hasAnswered(since: start) || lastBytes.withLock { $0.map { $0 >= start } ?? false }
    }
}

/// Finds out within a few round trips that an upstream has fallen silent, so that clients do not wait for it while
/// cached content can be served (docs/reference/registries.md, "Tags").
extension UpstreamPool {
    private static let pollInterval = Duration.milliseconds(50)
    /// The time limit of one probe, and the shortest time between two probes of a silent upstream.
    private static let probeLimit = Duration.seconds(3)
    private static let probeInterval = Duration.seconds(1)
    /// For this long, a failed connection answers `responds` without another probe.
    private static let failureLifetime = Duration.milliseconds(250)

    /// Returns whether the upstream has fallen silent and has not answered a probe since. Probes continue for
    /// `Responsiveness.memory` after the last call that returned true.
    package func isPresumedSilent(_ upstream: Upstream) -> Bool {
        guard responses[upstream].isSilent(now: .now) else { return false }
        responses.update(upstream) { if $0.isSilent(now: .now) { $0.presumeSilent(from: .now) } }
        return true
    }

    /// Returns whether the latest evidence shows that the upstream is down, even if its circuit breaker is closed.
    package func seemsDown(_ upstream: Upstream) -> Bool {
        let state = responses[upstream]
        return state.lastFailure != nil || state.isSilent(now: .now) || isBackingOff(upstream)
    }

    /// Presumes that the upstream is silent, and probes it until it responds.
    /// - Parameter delay: the time in which the first probe can refute the presumption before it takes effect.
    package func presumeSilent(_ upstream: Upstream, after delay: Duration = .zero) {
        // The transport of a client node knows by itself whether the site is down.
        guard upstream.base.origin != .site else { return }
        responses.update(upstream) { $0.presumeSilent(from: .now + delay) }
        responses.watchers.start(upstream) {
            while self.responses[upstream].needsProbes(now: .now) {
                let next = ContinuousClock.now + Self.probeInterval
                if await self.sharedProbe(of: upstream, within: nil) != true {
                    try? await Task.sleep(until: next)
                }
            }
        }
    }

    /// Returns whether the upstream is silent while a request that was sent at `start` is pending. Returns false as
    /// soon as it turns out to be merely slow, or the task is cancelled.
    package func fallsSilent(
        _ upstream: Upstream, since start: ContinuousClock.Instant, within limit: Duration
    )
        async -> Bool
    {
        guard upstream.base.origin != .site else { return await isSilent(upstream, since: start) }
        let timeout = responses[upstream].timeout(retryPolicy, atMost: limit)
        var isProbed = false
        while !isPresumedSilent(upstream) {
            if Task.isCancelled || responses.showsLife(upstream, since: start) { return false }
            let elapsed = ContinuousClock.now - start
            if isProbed, elapsed >= timeout {
                presumeSilent(upstream)
                return true
            }
            if !isProbed, elapsed >= timeout / 2 {
                isProbed = true
                responses.probes.start(upstream) { await self.probe(upstream) }
            }
            try? await Task.sleep(for: Self.pollInterval)
        }
        return true
    }

    /// Probes the upstream now, whatever the state of its circuit breaker.
    /// - Returns: false if it is down or silent.
    package func responds(_ upstream: Upstream, within limit: Duration) async -> Bool {
        guard upstream.base.origin != .site else { return true }
        let start = ContinuousClock.now
        if let failure = responses[upstream].lastFailure, start - failure < Self.failureLifetime {
            return false
        }
        let timeout = responses[upstream].timeout(retryPolicy, atMost: limit)
        if let isUp = await sharedProbe(of: upstream, within: timeout) { return isUp }
        if Task.isCancelled || responses.showsLife(upstream, since: start) { return true }
        presumeSilent(upstream)
        return false
    }

    /// Returns nil if the probe takes longer than `timeout`.
    private func sharedProbe(of upstream: Upstream, within timeout: Duration?) async -> Bool? {
        try? await responses.probes.run(upstream, within: timeout) { await self.probe(upstream) }.0
    }

    private func probe(_ upstream: Upstream) async -> Bool {
        let start = ContinuousClock.now
        let result = OneShot<Bool>()
        let request = Task { result.fulfil((try? await sendProbe(to: upstream)) != nil) }
        defer { request.cancel() }
        guard let isUp = try? await result.value(within: Self.probeLimit) else { return false }
        if isUp {
            answered(upstream)
        } else {
            responses.update(upstream) { $0.failed(since: start) }
            suspect(upstream, since: start)
        }
        return isUp
    }
}
