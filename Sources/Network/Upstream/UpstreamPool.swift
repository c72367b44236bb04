import Bandwidth
import Logging
import NIOCore
import Support
import Synchronization

/// The entry point for all upstream requests. It adds a circuit breaker per upstream, metrics and logging.
public final class UpstreamPool: Sendable {
    /// The health of an upstream, as shown to operators.
    public struct Health: Sendable, Equatable {
        public enum State: String, Sendable {
            case up
            /// The last request could not connect, but the circuit breaker has not opened.
            case unreachable
            case backingOff = "resting"
            case probing
        }

        public let upstream: String
        public let state: State
        /// The last failure since the last success.
        public let lastFailure: String?
        /// When the upstream last sent any response.
        public let lastAnswer: CircuitBreaker.Instant?

        package init(
            upstream: String, state: State, lastFailure: String? = nil,
            lastAnswer: CircuitBreaker.Instant? = nil
        ) {
            (self.upstream, self.state) = (upstream, state)
            (self.lastFailure, self.lastAnswer) = (lastFailure, lastAnswer)
        }
    }

    private struct Entry {
        let upstream: Upstream
        var breaker: CircuitBreaker
        var lastFailure: String?
        /// When the last request that could not connect was sent.
        var lastUnconnected: ContinuousClock.Instant?
        /// Whether the last probe got no reply at all, not even a refused connection.
        var foundNobody = false
        var probe: Task<Bool, Never>? { didSet { probedSince = probe == nil ? nil : .now } }
        var probedSince: ContinuousClock.Instant?
        /// Whether this is a parent that does not report the visibility of its content.
        var isSilent = false

        /// Whether a request could not connect, and no response has arrived since it was sent.
        var isUnreachable: Bool {
            guard let lastUnconnected else { return false }
            return breaker.lastAnswer.map { $0 < lastUnconnected } ?? true
        }
    }

    /// How long a request waits for the probe that it triggers while the circuit breaker is open.
    private static let probeTimeout: Duration = .milliseconds(500)

    /// The same timeout during a long outage, for requests that have no alternative source.
    private static let lateTimeout: Duration = .seconds(2)
    /// How long a request may be pending, with no response to any other request, before a probe is sent.
    private static let silence: Duration = .seconds(10)

    public let transport: any UpstreamTransport
    /// This node's identity in requests to parents.
    package let localHop: RequestChain.Hop?
    package let retryPolicy: UpstreamRetryPolicy
    package let preloaded = PreloadedResponses()
    let responses = ResponseTracker()
    let connectivity = ConnectivityTracker()
    private let configuration: CircuitBreaker.Configuration
    private let metrics: UpstreamMetricsFamily
    private let bandwidth: BandwidthLimiter
    private let slots: DownloadSlots
    private let logger: Logger
    private let entries = Mutex<[Upstream: Entry]>([:])

    /// - Parameter bandwidth: The limiter that all downloads and uploads pass through.
    public convenience init(
        transport: any UpstreamTransport, breaker: CircuitBreaker.Configuration = .init(),
        retryPolicy: UpstreamRetryPolicy = .init(), metrics: UpstreamMetricsFamily,
        bandwidth: BandwidthLimiter = BandwidthLimiter(),
        logger: Logger
    ) {
        self.init(
            transport: transport, breaker: breaker, retryPolicy: retryPolicy, localHop: nil, metrics: metrics,
            bandwidth: bandwidth,
            logger: logger)
    }

    /// - Parameter slotClock: Measures the wait for a download slot. All other timers use the real clock.
    package init(
        transport: any UpstreamTransport, breaker: CircuitBreaker.Configuration = .init(),
        retryPolicy: UpstreamRetryPolicy = .init(), localHop: RequestChain.Hop?,
        metrics: UpstreamMetricsFamily,
        bandwidth: BandwidthLimiter = BandwidthLimiter(), bodies: DownloadSlots.Limits = .init(),
        slotClock: any MonotonicClock = ContinuousClock(), logger: Logger
    ) {
        self.localHop = localHop
        slots = DownloadSlots(bodies, clock: slotClock)
        self.bandwidth = bandwidth
        self.transport = transport
        self.retryPolicy = retryPolicy
        self.configuration = breaker
        self.metrics = metrics
        self.logger = logger
    }

    /// The health of the upstreams used so far, sorted by name.
    public var health: [Health] {
        entries.withLock { $0.values.sorted { $0.upstream.name < $1.upstream.name } }.map { entry in
            let state: Health.State =
                switch entry.breaker.state {
                case .closed, .suspected: entry.isUnreachable ? .unreachable : .up
                case .open: .backingOff
                case .probing: .probing
                }
            return Health(
                upstream: entry.upstream.name, state: state, lastFailure: entry.lastFailure,
                lastAnswer: entry.breaker.lastAnswer)
        }
    }

    /// Returns whether the upstream's circuit breaker is open.
    package func isBackingOff(_ upstream: Upstream) -> Bool {
        entries.withLock { $0[upstream]?.breaker.isBackingOff ?? false }
    }

    /// Returns when the pending probe started, if any, and whether the last probe got no reply at all.
    func lastProbe(of upstream: Upstream) -> (since: ContinuousClock.Instant?, foundNobody: Bool) {
        entries.withLock { entries in
            guard let entry = entries[upstream] else { return (nil, false) }
            return (entry.probedSince, entry.foundNobody && entry.breaker.isBackingOff)
        }
    }

    /// Returns how long the upstream's circuit breaker has been open, or nil if it is closed.
    package func outage(of upstream: Upstream) -> Duration? {
        entries.withLock { $0[upstream]?.breaker.backoffStart }.map { .now - $0 }
    }

    /// Returns whether a request would be sent to the upstream, possibly after a probe. Once the backoff has
    /// expired, the next request triggers a probe.
    package func isAsked(_ upstream: Upstream) -> Bool {
        entries.withLock { entries in
            switch entries[upstream]?.breaker.state {
            case .closed, .suspected, nil: true
            case .probing: false
            case .open(let until, _): ContinuousClock.now >= until
            }
        }
    }

    /// Sends `request` to `upstream` unless its circuit breaker is open.
    ///
    /// The returned body reports later failures to the pool itself.
    public func get(
        _ request: UpstreamRequest, from upstream: Upstream
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        if let response = try preloaded.response(to: request) { return response }
        if request.longPoll != nil {
            // Its silence says nothing about the upstream's health or latency.
            var request = request
            request.tls = upstream.tls
            return try await transport.get(request)
        }
        var request = request
        request.needsCurrent =
            CurrentLookup.isActive && (upstream.isParent || request.url.origin.scheme == .git)
        let response: UpstreamResponse
        if request.failsFast {
            response = try await getFailingFast(request, from: upstream)
        } else {
            response = try await send(request, to: upstream)
        }
        guard request.needsCurrent, let warning = response.metadata.warning else { return response }
        response.body.cancel()
        throw .unable(upstream: upstream.name, reason: warning)
    }

    /// - Parameter skipsBreaker: whether to send the request even while the circuit breaker is open.
    func send(_ request: UpstreamRequest, to upstream: Upstream, skipsBreaker: Bool = false)
        async throws(UpstreamFailure) -> UpstreamResponse
    {
        let asked = ContinuousClock.now
        let slot = request.mayBeLong ? try await slots.acquire(at: request.url.origin) : nil
        entries.withLock { entries in
            guard entries[upstream] == nil else { return }
            entries[upstream] = Entry(upstream: upstream, breaker: CircuitBreaker(configuration))
        }
        if !skipsBreaker {
            try await admit(to: upstream, until: request.restDeadline.map { $0 + (.now - asked) })
        }
        let measured = metrics[upstream.name]
        measured.requests.add()
        var request = request
        request.tls = upstream.tls
        if upstream.isParent { request.via = localHop.map(RequestChain.current.via) }
        if case .change(let change) = request.method {
            request.method = .change(change.throttled(by: bandwidth))
        }
        // Every pull revalidates its tag. If that counted as a download, frequent pulls would stall all prefetches.
        let flow = request.method == .head ? Flow(.brief) : Flow.current
        let stream = bandwidth.stream(for: flow, expecting: request.firstBytes)
        request.bandwidth = stream
        // Downloads from cluster members are throttled part by part instead.
        if request.url.origin != .cluster { await stream.waitForBandwidth() }
        let start = ContinuousClock.now
        let silence = request.silence ?? Self.silence
        let watch = DeadlineTimer(at: start + silence) { self.suspect(upstream, since: start) }
        defer { watch.cancel() }
        // An upload takes as long as its body needs.
        let measuredSince: ContinuousClock.Instant? = if case .change = request.method { nil } else { start }
        do {
            let answer = try await transmit(request, since: start)
            measured.latency.observe(ContinuousClock.now - start)
            // A server that the upstream redirected to earlier may respond while the upstream itself is down.
            if request.url.origin == upstream.base.origin { answered(upstream, since: measuredSince) }
            return UpstreamResponse(
                metadata: upstream.isParent ? classified(answer.metadata, by: upstream) : answer.metadata,
                body: WatchedBody(
                    body: answer.body, upstream: upstream, bandwidth: stream, slot: slot, pool: self)
            )
        } catch {
            failed(error, at: upstream, since: start)
            guard upstream.isParent, case .refused(var refusal) = error else { throw error }
            refusal.isOfParent = true
            refusal.authenticated = refusal.isPublic.map { !$0 } ?? refusal.authenticated
            throw .refused(refusal)
        }
    }

    private func transmit(_ request: UpstreamRequest, since start: ContinuousClock.Instant)
        async throws(UpstreamFailure) -> UpstreamResponse
    {
        guard let attempt = request.connection else { return try await transport.get(request) }
        return try await connectivity.track(attempt, to: request.url.origin, since: start) {
            () throws(UpstreamFailure) in try await transport.get(request)
        }
    }

    /// Downloads the whole body into memory. Use it only for small resources.
    public func whole(
        _ request: UpstreamRequest, from upstream: Upstream
    ) async throws(UpstreamFailure) -> (metadata: UpstreamMetadata, bytes: [UInt8]) {
        let answer = try await get(request, from: upstream)
        defer { answer.body.cancel() }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Int(min(answer.metadata.length ?? 0, 1 << 20)))
        while let part = try await answer.body.next() {
            bytes.append(contentsOf: part.readableBytesView)
        }
        return (answer.metadata, bytes)
    }

    /// Applies the visibility that a parent reports. Whether this node authenticated to the parent is
    /// irrelevant.
    private func classified(_ metadata: UpstreamMetadata, by parent: Upstream) -> UpstreamMetadata {
        var metadata = metadata
        metadata.authenticated = metadata.isPublic != true
        guard metadata.isPublic == nil else { return metadata }
        let isNew = entries.withLock { entries in
            defer { entries[parent]?.isSilent = true }
            return entries[parent]?.isSilent == false
        }
        if isNew {
            logger.warning(
                "\(Upstream.displayName(parent.name)) does not say whether content is public, so all its content is treated as private; upgrade edgenode on it"
            )
        }
        return metadata
    }

    // MARK: circuit breaker

    /// - Parameter deadline: How long the request may wait while the circuit breaker is open. If nil, it does
    ///   not wait for the backoff to end.
    private func admit(
        to upstream: Upstream, until deadline: ContinuousClock.Instant?
    ) async throws(UpstreamFailure) {
        while true {
            let (admission, probe) = entries.withLock { entries in
                let admission = entries[upstream]?.breaker.admit(now: .now) ?? .pass
                if admission == .probe { entries[upstream]?.probe = startProbe(of: upstream) }
                return (admission, entries[upstream]?.probe)
            }
            // The transport of a client node fails at once during an outage, and notices its end sooner.
            if upstream.base.origin == .site { return }
            var rest = configuration.initialBackoff
            switch admission {
            case .pass: return
            case .rest(let left):
                if let deadline, ContinuousClock.now + left < deadline {
                    do { try await Task.sleep(for: left) } catch { throw .cancelled }
                    continue
                }
                rest = left
            case .probe, .probing:
                guard let probe else { continue }
                let isLong = outage(of: upstream).map { $0 > self.retryPolicy.outage } ?? false
                let left = deadline.map { $0 - .now } ?? .zero
                let timeout = max(isLong ? min(left, Self.lateTimeout) : left, Self.probeTimeout)
                if await Self.succeeds(probe, within: timeout) { return }
                if Task.isCancelled { throw .cancelled }
                // Early in an outage the upstream may just be restarting. Later, one failed probe is
                // conclusive.
                if let deadline, deadline > ContinuousClock.now,
                    outage(of: upstream).map({ $0 < self.retryPolicy.outage }) ?? true
                {
                    continue
                }
            }
            metrics[upstream.name].errors.add(.refused)
            let entry = entries.withLock { $0[upstream] }
            throw .backingOff(
                upstream: upstream.name, retryIn: rest, cause: entry?.lastFailure,
                silence: entry?.foundNobody == true ? outage(of: upstream) : nil)
        }
    }

    /// Starts a probe that is independent of any request. Any response from a working server counts as
    /// success.
    private func startProbe(of upstream: Upstream) -> Task<Bool, Never> {
        Task {
            var failure: UpstreamFailure?
            do throws(UpstreamFailure) { try await sendProbe(to: upstream) } catch { failure = error }
            let (before, now) = entries.withLock { entries in
                let before = entries[upstream]?.breaker.isBackingOff ?? false
                entries[upstream]?.breaker.probed(isAlive: failure == nil, now: .now)
                entries[upstream]?.probe = nil
                if failure == nil, before { entries[upstream]?.lastFailure = nil }
                if let failure { entries[upstream]?.lastFailure = failure.description }
                entries[upstream]?.foundNobody = failure?.silence != nil
                return (before, entries[upstream]?.breaker.isBackingOff ?? false)
            }
            if failure == nil { responses.update(upstream) { $0.answered(after: nil, now: .now) } }
            if let failure {
                let isNew = now && !before
                logger.log(
                    level: isNew ? .warning : .debug,
                    "\(failure); circuit breaker \(isNew ? "opened" : "unchanged") for \(Upstream.displayName(upstream.name))"
                )
            } else if before {
                logger.notice("\(Upstream.displayName(upstream.name)) is reachable again")
            }
            metrics[upstream.name].healthy.set(now ? 0 : 1)
            return failure == nil
        }
    }

    private static func succeeds(_ probe: Task<Bool, Never>, within timeout: Duration) async -> Bool {
        let verdict = OneShot<Bool>()
        Task { verdict.fulfil(await probe.value) }
        return (try? await verdict.value(within: timeout)) == true
    }

    /// - Parameter start: when the request was sent, if its duration is a measure of the link.
    func answered(_ upstream: Upstream, since start: ContinuousClock.Instant? = nil) {
        responses.update(upstream) { $0.answered(after: start.map { .now - $0 }, now: .now) }
        connectivity.update(upstream.base.origin) { $0.connected(now: .now) }
        let wasBackingOff = entries.withLock { entries in
            defer { entries[upstream]?.breaker.answered(now: .now) }
            entries[upstream]?.lastFailure = nil
            return entries[upstream]?.breaker.isBackingOff ?? false
        }
        if wasBackingOff { logger.notice("\(Upstream.displayName(upstream.name)) is reachable again") }
        metrics[upstream.name].healthy.set(1)
    }

    fileprivate func received(_ count: Int, from upstream: Upstream) {
        responses.noteBytes()
        metrics[upstream.name].bytes.add(count)
        bandwidth.received.add(upstream.trafficSource, count)
    }

    /// - Parameter start: when the request was sent.
    fileprivate func failed(
        _ failure: UpstreamFailure, at upstream: Upstream, since start: ContinuousClock.Instant
    ) {
        if let kind = failure.metric { metrics[upstream.name].errors.add(kind) }
        // The failure of a redirect target says nothing about the upstream's health.
        guard failure.location == upstream.base.origin.authority else { return }
        guard failure.mayBeOutage else {
            if case .refused = failure { answered(upstream, since: start) }
            return
        }
        entries.withLock { entries in
            entries[upstream]?.lastFailure = failure.description
            if failure.isNobodyThere { entries[upstream]?.lastUnconnected = start }
        }
        if failure.isNobodyThere { responses.update(upstream) { $0.failed(since: start) } }
        suspect(upstream, since: start)
    }

    /// Sends a probe unless the upstream has responded to another request in the meantime.
    func suspect(_ upstream: Upstream, since start: ContinuousClock.Instant) {
        entries.withLock { entries in
            if entries[upstream]?.breaker.failed(since: start, now: .now) == true {
                entries[upstream]?.probe = startProbe(of: upstream)
            }
        }
    }
}

/// A body that reports received bytes and failures to the pool.
private struct WatchedBody: UpstreamBody {
    let body: any UpstreamBody
    let upstream: Upstream
    let bandwidth: ThrottledStream
    /// The slot is freed when the body is released.
    let slot: DownloadSlots.DownloadSlot?
    let pool: UpstreamPool

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        let start = ContinuousClock.now
        do {
            let part = try await body.next()
            if let part { pool.received(part.readableBytes, from: upstream) }
            return part
        } catch {
            // A server that was throttled for a long time may disconnect, which says nothing about its
            // health.
            if !bandwidth.wasHeldBack { pool.failed(error, at: upstream, since: start) }
            throw error
        }
    }

    func cancel() { body.cancel() }
}

extension UpstreamRequest {
    /// How long an upload may go without a response before a probe is sent, or nil for the default.
    fileprivate var silence: Duration? {
        if case .change(let change) = method { change.timeout } else { nil }
    }
}

extension UpstreamFailure {
    /// The metric label for this failure, or nil if the upstream is not at fault.
    var metric: UpstreamError? {
        switch self {
        case .unreachable: .connect
        case .timeout: .timeout
        case .backingOff: .refused
        case .cutShort: .cut
        case .unusable: .status
        case .refused(let refusal): refusal.status >= 500 ? .status : nil
        case .tooLong, .unable, .cancelled: nil
        }
    }
}
