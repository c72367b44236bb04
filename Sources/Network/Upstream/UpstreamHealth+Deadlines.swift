/// The time limits of `UpstreamHealth`, and what happens when they pass.
extension UpstreamHealth {
    /// How long a silence is remembered, and probed, after a client has last depended on it.
    package static let silenceMemory = Duration.seconds(120)
    /// The time between the probes of a silent upstream, and the same while they stay pending.
    static let probeInterval = Duration.seconds(1)
    private static let pendingProbeInterval = Duration.seconds(3)
    /// How long a sign of life lasts for a client that is still waiting.
    private static let signLifetime = Duration.milliseconds(1500)
    /// The shortest time between two checks that are made for requests to other upstreams.
    static let connectionCheckInterval = Duration.seconds(5)
    static let receivingLifetime = Duration.milliseconds(500)
    /// How long a client waits for a connection before the round trip is measured, unless it is known to be long.
    static let measurementDelay = Duration.milliseconds(250)
    /// The part of the connect timeout, and of `UpstreamRetryPolicy.outage`, that a request with `failsFast` waits.
    static let failFastFraction = 0.8

    /// What the connections and responses have shown about the way to the server.
    struct LinkHistory {
        /// A failure that takes this long is too slow for every request to repeat.
        private static let slowFailure = Duration.milliseconds(250)
        /// An attempt that is canceled sooner proves nothing.
        private static let conclusiveWait = Duration.milliseconds(2500)
        /// How long slow failures count after the last one.
        static let slowFailureLifetime = Duration.seconds(10)

        /// Follows slower responses at once, and faster ones gradually.
        private(set) var responseTime: Duration?
        /// How long the last new connection took. Unlike `responseTime`, it does not grow with the server's work.
        var connectTime: Duration?
        var connectTimeout: Duration?
        /// The first and the last connection since the last answer.
        var firstConnection: Instant?
        var lastConnection: Instant?
        var lastAttempt: Instant?
        var receivingEnd: Instant?
        /// The start of the first attempt that has failed since the last connection.
        private(set) var failingSince: Instant?
        /// From the first attempt that has failed slowly to the end of the last one.
        var slowFailures: ClosedRange<Instant>?

        /// The time that a new connection and one request need on this link, with a margin.
        var connectionAllowance: Duration { (connectTime ?? .zero) * 2 }

        mutating func record(responseTime duration: Duration) {
            responseTime = max(duration, responseTime.map { ($0 * 3 + duration) / 4 } ?? duration)
        }

        mutating func connected(now: Instant) {
            firstConnection = firstConnection ?? now
            lastConnection = now
            lastAttempt = now
            failingSince = nil
            slowFailures = nil
        }

        /// - Parameter duration: how long the attempt has really run, because a check is dated back to its cause.
        mutating func failedToConnect(
            _ cause: UpstreamFailure, since start: Instant, after duration: Duration, now: Instant
        ) {
            lastAttempt = max(lastAttempt ?? start, start)
            guard cause.isNobodyThere || cause == .cancelled && duration >= Self.conclusiveWait else {
                return
            }
            failingSince = min(failingSince ?? start, start)
            guard duration >= Self.slowFailure else { return }
            slowFailures = min(slowFailures?.lowerBound ?? start, start)...now
        }
    }

    /// Since when attempts to connect have been pending or have failed slowly.
    package var unconnectedSince: Instant? {
        let pending = exchanges.values.filter { $0.connectingSince != nil }.map(\.start)
        return (pending + [link.slowFailures?.lowerBound].compactMap(\.self)).min()
    }

    /// The shortest time for which a request waits for a probe, which is enough if the upstream is back.
    package var probeAllowance: Duration { max(policy.quiet / 2, link.connectionAllowance) }

    /// Returns whether the upstream has answered since `start`, or its answer may be queued behind a download.
    package func showsLife(since start: Instant) -> Bool { lastSign.map { $0 >= start } ?? false }

    /// The downloads from other upstreams excuse none that has failed its probe.
    private var lastSign: Instant? {
        [lastAnswer, outageStart == nil ? lastBytes : nil].compactMap(\.self).max()
    }

    /// Returns how long nothing may arrive before the upstream counts as silent.
    /// - Parameter isAccepted: whether the link is known to work, so that the server may merely be busy.
    private func silenceTimeout(isAccepted: Bool) -> Duration {
        let shortest = outageStart == nil ? policy.quiet : policy.quiet / 2
        var timeout = max(
            shortest, min(link.responseTime.map { $0 * 8 } ?? policy.signOfLife, policy.signOfLife))
        let hasHung = if case .timeout(_, .waiting, _)? = failure?.cause { outageStart != nil } else { false }
        if isAccepted, !hasHung {
            timeout = max(
                policy.quiet + policy.signOfLife + (link.connectTime ?? .zero),
                (link.responseTime ?? .zero) * 2)
        }
        return max(timeout, link.connectionAllowance)
    }

    /// Applies all deadlines that have passed, and sets `nextTimer`.
    mutating func advance(to now: Instant) -> [Effect] {
        nextTimer = nil
        var effects: [Effect] = []
        if isDue(silenceEnd, now) { silenceEnd = nil }
        if isDue(doubtEnd, now) { fallSilent(now: now) }
        if isDue(restEnd, now) { restEnd = nil }
        if isDue(link.slowFailures.map { $0.upperBound + LinkHistory.slowFailureLifetime }, now) {
            link.slowFailures = nil
        }
        let unconnectedSince = unconnectedSince
        isOverdue = isDue(unconnectedSince.flatMap(connectDeadline), now)
        // The exchanges are ordered, so that the effects do not depend on hashing.
        for (id, exchange) in exchanges.sorted(by: { $0.key < $1.key }) {
            switch exchange.role {
            case .request(let delay) where exchange.probed == nil:
                guard isDue(exchange.start + delay, now) else { continue }
                exchanges[id]?.probed = now
                effects += probeUnlessAnswered(since: exchange.start, now: now)
            case .client where silenceEnd == nil:
                if unconnectedSince != nil {
                    effects += measureIfLate(since: quietStart(of: exchange), now: now)
                }
                effects += advanceClient(id, exchange, to: now)
            default: continue
            }
        }
        if silenceEnd != nil, isDue(nextProbe ?? now, now) {
            effects += probe(now: now)
            _ = isDue(nextProbe, now)
        }
        return effects
    }

    /// Returns since when a client has had no sign of life.
    private func quietStart(of client: Exchange) -> Instant {
        guard let lastSign, lastSign >= client.start else { return client.start }
        return lastSign + Self.signLifetime
    }

    /// Probes the upstream after half of the timeout, and presumes it silent after all of it.
    private mutating func advanceClient(_ id: Int, _ client: Exchange, to now: Instant) -> [Effect] {
        let quietStart = quietStart(of: client)
        let isAccepted = link.lastConnection.map { $0 >= quietStart } ?? false
        let timeout = silenceTimeout(isAccepted: isAccepted)
        let probeDelay = min(silenceTimeout(isAccepted: false) / 2, policy.quiet)
        var effects: [Effect] = []
        var probed = [client.probed, lastProbe].compactMap(\.self).first { $0 >= quietStart }
        if probed == nil, isDue(quietStart + probeDelay, now) {
            effects += probe(now: now)
            probed = now
        }
        exchanges[id]?.probed = probed
        guard let probed else { return effects }
        // A timer may be late on a busy machine, and the probe still gets its part of the timeout.
        let progress = [probed - probeDelay, lastProgress, isAccepted ? link.firstConnection : nil]
        let start = progress.compactMap(\.self).reduce(quietStart, max)
        if isDue(start + timeout, now) { fallSilent(now: now) }
        return effects
    }

    /// The first sign of life that a transport reports takes two round trips or more, and a TCP handshake only one.
    private mutating func measureIfLate(since start: Instant, now: Instant) -> [Effect] {
        guard link.connectionAllowance < Self.measurementDelay,
            lastMeasurement.map({ now - $0 >= Self.connectionCheckInterval }) ?? true,
            isDue(start + Self.measurementDelay, now)
        else { return [] }
        lastMeasurement = now
        return [.measureRoundTrip]
    }

    private var nextProbe: Instant? {
        lastProbe.map { $0 + (isProbing ? Self.pendingProbeInterval : Self.probeInterval) }
    }

    private func connectDeadline(since: Instant) -> Instant? {
        guard let timeout = link.connectTimeout else { return nil }
        let wait = max(timeout * Self.failFastFraction, min(link.connectionAllowance, timeout))
        let deadline = max(since, lastProgress ?? since) + wait
        return max(deadline, link.receivingEnd ?? deadline)
    }

    /// Returns whether the deadline has passed, and otherwise asks for a timer.
    private mutating func isDue(_ deadline: Instant?, _ now: Instant) -> Bool {
        guard let deadline else { return false }
        if deadline > now { nextTimer = min(nextTimer ?? deadline, deadline) }
        return deadline <= now
    }
}
