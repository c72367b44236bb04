import Logging
import Support
import Synchronization

/// Feeds the `UpstreamHealth` of one upstream, and is its only prober.
final class UpstreamMonitor: Sendable {
    /// What the monitors of a pool share.
    final class Environment: Sendable {
        let transport: any UpstreamTransport
        let policy: UpstreamRetryPolicy
        let metrics: UpstreamMetricsFamily
        let clock: any MonotonicClock
        let logger: Logger
        /// When a download last made progress. It changes too often to be an event each time.
        let lastBytes = Mutex<ContinuousClock.Instant?>(nil)

        init(
            transport: any UpstreamTransport, policy: UpstreamRetryPolicy, metrics: UpstreamMetricsFamily,
            clock: any MonotonicClock, logger: Logger
        ) {
            self.transport = transport
            self.policy = policy
            self.metrics = metrics
            self.clock = clock
            self.logger = logger
        }
    }

    let upstream: Upstream
    private let watched: Watched<UpstreamHealth>
    private let environment: Environment
    /// The deadlines for which tasks are sleeping.
    private let timers = Mutex<Set<ContinuousClock.Instant>>([])

    init(_ upstream: Upstream, in environment: Environment) {
        self.upstream = upstream
        self.environment = environment
        var policy = environment.policy
        // The site's transport tries one node after the other, and reports none of these steps.
        if upstream.base.origin == .site { policy.quiet += policy.signOfLife }
        watched = Watched(UpstreamHealth(policy, reportsConnections: upstream.hasOwnConnections))
    }

    var health: UpstreamHealth { watched.value }

    /// Returns the health as soon as it meets the condition, or at the deadline.
    /// - Throws: `UpstreamFailure.cancelled`.
    @discardableResult
    func wait(before deadline: ContinuousClock.Instant? = nil, for condition: (UpstreamHealth) -> Bool)
        async throws(UpstreamFailure) -> UpstreamHealth
    {
        let clock = environment.clock
        do {
            return try await watched.wait(
                within: deadline.map { $0 - clock.now }, clock: clock, until: condition)
        } catch {
            throw .cancelled
        }
    }

    /// Returns the ID of a new exchange, which must end with `Event.ended`.
    func begin(_ role: UpstreamHealth.Role, since start: ContinuousClock.Instant) -> Int {
        let id = watched.update { $0.makeID() }
        handle(.began(id, role, since: start))
        return id
    }

    /// Makes `attempt` report the connection of an exchange.
    func follow(_ attempt: ConnectionAttempt, of id: Int) {
        attempt.observe { [weak self] step in
            switch step {
            case .began(let timeout): self?.handle(.connecting(id, timeout: timeout))
            case .accepted(let isNew): self?.handle(.connected(id, isNew: isNew))
            }
        }
    }

    /// It may be called on an event loop.
    func handle(_ event: UpstreamHealth.Event) {
        let lastBytes = environment.lastBytes.withLock { $0 }
        let (before, after, effects, timer) = watched.update { health in
            let now = environment.clock.now
            let before = health.state
            var effects: [UpstreamHealth.Effect] = []
            if let lastBytes, lastBytes != health.lastBytes {
                effects = health.handle(.bytes(at: lastBytes), now: now)
            }
            effects += health.handle(event, now: now)
            return (before, health.state, effects, health.nextTimer)
        }
        if before != after { report(from: before, to: after) }
        for effect in effects { Task.detached { await self.perform(effect) } }
        if let timer { arm(timer) }
    }

    /// Starts a timer unless one already fires in time. A timer that is no longer needed does no harm.
    private func arm(_ deadline: ContinuousClock.Instant) {
        let isNeeded = timers.withLock { timers in
            timers.allSatisfy { $0 > deadline } && timers.insert(deadline).inserted
        }
        guard isNeeded else { return }
        Task.detached { [weak self, clock = environment.clock] in
            try? await clock.sleep(until: deadline, tolerance: nil)
            self?.fire(deadline)
        }
    }

    private func fire(_ deadline: ContinuousClock.Instant) {
        timers.withLock { _ = $0.remove(deadline) }
        let isReceiving =
            health.unconnectedSince != nil && environment.transport.isReceiving(from: upstream.base.origin)
        handle(isReceiving ? .receiving : .timer)
    }

    private func perform(_ effect: UpstreamHealth.Effect) async {
        let transport = environment.transport
        switch effect {
        case .probe(let id):
            let attempt = upstream.hasOwnConnections ? ConnectionAttempt() : nil
            if let attempt { follow(attempt, of: id) }
            do throws(UpstreamFailure) {
                try await transport.probe(upstream, reportingTo: attempt)
                handle(.ended(id, .answered(isTimed: false)))
            } catch {
                handle(.ended(id, .failed(error)))
            }
        case .measureRoundTrip:
            let origin = upstream.base.origin
            guard let address = await transport.directAddress(of: origin) else { return }
            handle(.resolved)
            let start = environment.clock.now
            if await transport.answersHandshake(at: address, port: origin.port) {
                handle(.measured(roundTrip: environment.clock.now - start))
            }
        }
    }

    private func report(from before: UpstreamHealth.State, to after: UpstreamHealth.State) {
        let health = health
        if health.isUsed { environment.metrics[upstream.name].healthy.set(after.isDown ? 0 : 1) }
        let name = Upstream.displayName(upstream.name)
        if after.isDown, !before.isDown, let cause = health.failure?.cause {
            environment.logger.warning("\(cause); circuit breaker opened for \(name)")
        } else if before.isDown, !after.isDown {
            environment.logger.notice("\(name) is reachable again")
        }
    }
}

extension Upstream {
    /// False for Git, a parent in the cluster and a client node's site, whose transports report no connections.
    var hasOwnConnections: Bool {
        base.origin.scheme != .git && base.origin != .site && base.origin != .cluster
    }
}
