/// The only record of whether an upstream answers (Sources/Cache/sources.md, "The health of an upstream").
///
/// It is a pure value: events go in with the time, and one `State` and the probes to send come out. `UpstreamMonitor`
/// performs the effects, and sends `Event.timer` at `nextTimer`.
package struct UpstreamHealth: Sendable {
    package typealias Instant = ContinuousClock.Instant

    package enum State: Sendable, Equatable {
        /// Nothing has been answered, and nothing has failed.
        case unknown
        /// The latest evidence is an answer, however slow.
        case up
        /// The last request could not connect. A failure may concern one path, so other requests continue.
        case suspect
        /// Nothing has arrived for several round trips. Requests are still sent, but a client that can be served from the
        /// cache does not wait for them. Probes look for the end of the silence.
        case silent
        /// A probe has failed, so only probes are sent.
        case down(isSilent: Bool)

        /// Whether waiting for the upstream is pointless.
        package var isSilent: Bool { self == .silent || self == .down(isSilent: true) }
        package var isDown: Bool { if case .down = self { true } else { false } }
        /// Whether the latest evidence is a failure or a silence.
        package var isFailing: Bool { self != .up && self != .unknown }
    }

    /// The reason why an answer is expected.
    package enum Role: Sendable, Equatable {
        /// A request, which causes a probe if it is pending for this long and nothing else is answered.
        case request(probedAfter: Duration)
        /// A client that is served from the cache if the upstream falls silent.
        case client
        case probe
        /// A probe that only finds out whether the server accepts connections.
        case connectionCheck
    }

    package enum Outcome: Sendable {
        /// The upstream has responded, with any status but that of a gateway.
        /// - isTimed: false if the duration depends on an upload.
        case answered(isTimed: Bool)
        case failed(UpstreamFailure)
        /// Nothing was learned, for example because another server has responded.
        case inconclusive
    }

    /// The events of an exchange name it by an ID from `makeID`.
    package enum Event: Sendable {
        case began(Int, Role, since: Instant)
        /// The transport looks for a connection, with this connect timeout.
        case connecting(Int, timeout: Duration)
        /// The server has accepted a new connection, or has acknowledged a request on an old one.
        case connected(Int, isNew: Bool)
        case ended(Int, Outcome)
        /// The body of a response has failed, after a wait that began at `since`.
        case bodyFailed(UpstreamFailure, since: Instant)
        /// A download from any upstream has made progress, behind which this one's answer may be queued.
        case bytes(at: Instant)
        /// Responses from this server are arriving, behind which a handshake may be queued.
        case receiving
        /// The steps of `Effect.measureRoundTrip`.
        case resolved
        case measured(roundTrip: Duration)
        /// The upstream counts as silent after `delay`, unless it answers a probe first.
        case doubted(delay: Duration)
        /// A client has been spared the wait for a silent upstream.
        case silenceUsed
        /// A caller needs to know now whether the upstream answers.
        case probeWanted
        /// A client has been waiting for another upstream since then, and may need this one next.
        case connectionCheckWanted(since: Instant)
        case timer
    }

    package enum Effect: Sendable, Equatable {
        /// Send a probe. Its exchange has begun under this ID.
        case probe(Int)
        /// Resolve the server's name, and time a TCP handshake.
        case measureRoundTrip
    }

    struct Exchange {
        let role: Role
        let start: Instant
        /// Since when the transport has been looking for a connection, until the server has accepted any.
        var connectingSince: Instant?
        var isConnected = false
        /// The time in which its own connection was opened.
        var newConnection: ClosedRange<Instant>?
        /// When a probe was last sent on its behalf.
        var probed: Instant?
    }

    let policy: UpstreamRetryPolicy
    /// False if the transport does not report its connections.
    let reportsConnections: Bool
    var exchanges: [Int: Exchange] = [:]
    private var lastID = 0

    /// False while nothing but connection checks has been sent.
    package private(set) var isUsed = false
    package private(set) var lastAnswer: Instant?
    /// When an answer has last ended a silence. A request that was sent before may stay pending for long.
    package private(set) var lastRecovery: Instant?
    /// The last failure since the last answer, and when it happened.
    package private(set) var failure: (cause: UpstreamFailure, time: Instant)?
    /// When the first of the probes failed that have failed since the last answer.
    package private(set) var outageStart: Instant?
    /// Until when requests fail without a new probe.
    package internal(set) var restEnd: Instant?
    private var rest: Duration?
    private var isSuspect = false
    /// Probes look for the end of a silence until this time. Nil unless the upstream is silent.
    var silenceEnd: Instant?
    /// When a doubt becomes a silence.
    var doubtEnd: Instant?
    var lastProbe: Instant?
    var lastMeasurement: Instant?
    var lastBytes: Instant?
    /// The last step toward a connection.
    var lastProgress: Instant?
    var link = LinkHistory()

    /// Whether attempts to connect have had no success for most of the connect timeout.
    package internal(set) var isOverdue = false
    /// When the state may change, or a probe be due, without another event.
    package internal(set) var nextTimer: Instant?

    package init(_ policy: UpstreamRetryPolicy, reportsConnections: Bool = true) {
        self.policy = policy
        self.reportsConnections = reportsConnections
    }

    package var state: State {
        if outageStart != nil { return .down(isSilent: silenceEnd != nil) }
        if silenceEnd != nil { return .silent }
        if isSuspect { return .suspect }
        return lastAnswer == nil ? .unknown : .up
    }

    /// Whether a request would be sent now, possibly after a probe.
    package var admitsRequests: Bool { outageStart == nil || silenceEnd == nil && restEnd == nil }

    package func hasAnswered(since start: Instant) -> Bool { lastAnswer.map { $0 >= start } ?? false }

    /// Returns whether the upstream is silent, or has failed since `start` and has not answered since.
    package func hasFailed(since start: Instant) -> Bool {
        state.isSilent || failure.map { $0.time >= start } == true
    }

    /// Returns whether the state is failing, and a connection has failed or timed out since `start`.
    package func wasUnreachable(since start: Instant) -> Bool {
        guard state.isFailing, let failure, failure.time >= start else { return false }
        return failure.cause.metric == .connect || failure.cause.metric == .timeout
    }

    /// The reason why the state is failing, for operators.
    package var trouble: String? {
        state.isFailing ? failure?.cause.description ?? "it has stopped responding" : nil
    }

    package mutating func makeID() -> Int {
        lastID += 1
        return lastID
    }

    package mutating func handle(_ event: Event, now: Instant) -> [Effect] {
        var effects: [Effect] = []
        switch event {
        case .began(let id, let role, let start):
            isUsed = true
            exchanges[id] = Exchange(role: role, start: start)
            if role == .client { prolongSilence(now: now) }
        case .connecting(let id, let timeout):
            guard exchanges[id]?.isConnected == false else { break }
            link.connectTimeout = timeout
            if exchanges[id]?.connectingSince == nil { exchanges[id]?.connectingSince = now }
        case .connected(let id, let isNew):
            if isNew, let since = exchanges[id]?.connectingSince {
                exchanges[id]?.newConnection = since...now
                if silenceEnd == nil { link.connectTime = now - since }
            }
            exchanges[id]?.isConnected = true
            connected(now: now)
        case .ended(let id, let outcome):
            guard let exchange = exchanges.removeValue(forKey: id) else { break }
            effects = end(exchange, with: outcome, now: now)
        case .bodyFailed(let cause, let start): effects = failed(cause, since: start, now: now)
        case .bytes(let time): lastBytes = time
        case .receiving: link.receivingEnd = now + Self.receivingLifetime
        case .resolved: lastProgress = now - Self.measurementDelay
        case .measured(let roundTrip):
            // A connection that has been quicker is the better measurement.
            let signs = [link.lastConnection, lastAnswer].compactMap(\.self)
            guard let lastMeasurement, signs.allSatisfy({ $0 < lastMeasurement }) else { break }
            lastProgress = now
            link.connectTime = max(link.connectTime ?? .zero, roundTrip * 2)
        case .doubted(let delay):
            prolongSilence(now: now)
            guard silenceEnd == nil, doubtEnd == nil else { break }
            doubtEnd = now + (delay == .zero ? delay : max(delay, link.connectionAllowance))
            effects = probeUnlessPending(now: now)
        case .silenceUsed: prolongSilence(now: now)
        case .probeWanted: effects = probeUnlessPending(now: now)
        case .connectionCheckWanted(let start): effects = checkConnection(since: start, now: now)
        case .timer: break
        }
        return effects + advance(to: now)
    }

    // MARK: outcomes

    private mutating func end(_ exchange: Exchange, with outcome: Outcome, now: Instant) -> [Effect] {
        switch outcome {
        case .inconclusive: return []
        case .answered(let isTimed):
            let duration = now - exchange.start
            if case .request = exchange.role, isTimed { link.record(responseTime: duration) }
            if exchange.role == .probe, !reportsConnections, silenceEnd == nil { link.connectTime = duration }
            if silenceEnd != nil, let opening = exchange.newConnection {
                // The attempt may have waited for the link's return, but a connection takes four round trips at most.
                link.connectTime = min(
                    opening.upperBound - opening.lowerBound, (now - opening.upperBound) * 4)
            }
            answered(now: now)
            return []
        case .failed(let cause):
            if let since = exchange.connectingSince {
                link.failedToConnect(cause, since: exchange.start, after: now - since, now: now)
            }
            // On a far link, the transport's timeouts end a client's wait before its own does.
            if cause.isNobodyThere, now - exchange.start >= policy.quiet + policy.signOfLife,
                !showsLife(since: exchange.start),
                exchanges.values.contains(where: { $0.role == .client })
            {
                fallSilent(now: now)
            }
            switch exchange.role {
            case .request: return failed(cause, since: exchange.start, now: now)
            case .probe: probeFailed(cause, since: exchange.start, now: now)
            case .client, .connectionCheck: break
            }
            return []
        }
    }

    private mutating func connected(now: Instant) {
        link.connected(now: now)
        for (id, exchange) in exchanges where exchange.connectingSince != nil {
            exchanges[id]?.connectingSince = nil
        }
    }

    private mutating func answered(now: Instant) {
        connected(now: now)
        link.firstConnection = nil
        link.lastConnection = nil
        lastAnswer = now
        if silenceEnd != nil { lastRecovery = now }
        failure = nil
        outageStart = nil
        rest = nil
        restEnd = nil
        isSuspect = false
        silenceEnd = nil
        doubtEnd = nil
    }

    private mutating func failed(_ cause: UpstreamFailure, since start: Instant, now: Instant) -> [Effect] {
        guard cause.mayBeOutage else { return [] }
        failure = (cause, now)
        if cause.isNobodyThere, !hasAnswered(since: start) { isSuspect = true }
        return probeUnlessAnswered(since: start, now: now)
    }

    private mutating func probeFailed(_ cause: UpstreamFailure, since start: Instant, now: Instant) {
        guard cause != .cancelled, !hasAnswered(since: start) else { return }
        let next = rest.map { min($0 * 2, policy.maximumBackoff) } ?? policy.initialBackoff
        rest = next
        restEnd = now + next
        outageStart = outageStart ?? now
        failure = (cause, now)
    }

    mutating func fallSilent(now: Instant) {
        doubtEnd = nil
        silenceEnd = now + Self.silenceMemory
    }

    private mutating func prolongSilence(now: Instant) {
        if silenceEnd != nil { fallSilent(now: now) }
    }

    // MARK: probes

    var isProbing: Bool { exchanges.values.contains { $0.role == .probe } }

    mutating func probe(now: Instant) -> [Effect] {
        let id = makeID()
        exchanges[id] = Exchange(role: .probe, start: now)
        lastProbe = now
        isUsed = true
        return [.probe(id)]
    }

    /// An older probe may have been sent into an outage that has ended since.
    private mutating func probeUnlessPending(now: Instant) -> [Effect] {
        if isProbing, let lastProbe, now - lastProbe < Self.probeInterval { return [] }
        return probe(now: now)
    }

    /// Finds out whether a request's trouble concerns the whole upstream, unless another one has just been answered.
    mutating func probeUnlessAnswered(since start: Instant, now: Instant) -> [Effect] {
        guard outageStart == nil, !isProbing, !hasAnswered(since: min(start, now - policy.initialBackoff))
        else { return [] }
        return probe(now: now)
    }

    private mutating func checkConnection(since start: Instant, now: Instant) -> [Effect] {
        let attempts = exchanges.values.compactMap(\.connectingSince) + [link.lastAttempt].compactMap(\.self)
        guard attempts.allSatisfy({ now - $0 >= Self.connectionCheckInterval }) else { return [] }
        let id = makeID()
        exchanges[id] = Exchange(role: .connectionCheck, start: start)
        link.lastAttempt = now
        return [.probe(id)]
    }
}
