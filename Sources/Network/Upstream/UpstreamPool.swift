import Bandwidth
import Logging
import NIOCore
import Support
import Synchronization

/// The entry point for all upstream requests. It adds the `UpstreamHealth` of each upstream, metrics and logging.
public final class UpstreamPool: Sendable {
    /// How long a request may be pending, with no response to any other request, before a probe is sent.
    private static let probeDelay: Duration = .seconds(10)

    /// This node's identity in requests to parents.
    package let localHop: RequestChain.Hop?
    package let preloaded = PreloadedResponses()
    let environment: UpstreamMonitor.Environment
    let monitors = Mutex<[Upstream: UpstreamMonitor]>([:])
    /// The upstreams that one client may need one after the other.
    let group = Mutex<Set<Upstream>>([])
    /// When a request has last failed fast because its server was already known to be silent.
    let lastRejection = Mutex<ContinuousClock.Instant?>(nil)
    /// The parents that do not report the visibility of their content.
    private let vagueParents = Mutex<Set<Upstream>>([])
    private let bandwidth: BandwidthLimiter
    private let slots: DownloadSlots

    /// - Parameter bandwidth: The limiter that all downloads and uploads pass through.
    package init(
        transport: any UpstreamTransport, retryPolicy: UpstreamRetryPolicy = .init(),
        localHop: RequestChain.Hop? = nil, metrics: UpstreamMetricsFamily,
        bandwidth: BandwidthLimiter = BandwidthLimiter(), bodies: DownloadSlots.Limits = .init(),
        clock: any MonotonicClock = ContinuousClock(), logger: Logger
    ) {
        self.localHop = localHop
        self.bandwidth = bandwidth
        slots = DownloadSlots(bodies, clock: clock)
        environment = UpstreamMonitor.Environment(
            transport: transport, policy: retryPolicy, metrics: metrics, clock: clock, logger: logger)
    }

    public var transport: any UpstreamTransport { environment.transport }
    package var retryPolicy: UpstreamRetryPolicy { environment.policy }
    package var clock: any MonotonicClock { environment.clock }
    var metrics: UpstreamMetricsFamily { environment.metrics }

    /// Sends `request` to `upstream` unless it is down.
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

    func send(_ request: UpstreamRequest, to upstream: Upstream, evenIfDown: Bool = false)
        async throws(UpstreamFailure) -> UpstreamResponse
    {
        let asked = clock.now
        let slot = request.mayBeLong ? try await slots.acquire(at: request.url.origin) : nil
        let monitor = monitor(of: upstream)
        if !evenIfDown {
            try await admit(to: monitor, until: request.restDeadline.map { $0 + (clock.now - asked) })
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
        let start = clock.now
        do {
            let answer = try await transmit(request, to: monitor, since: start)
            measured.latency.observe(clock.now - start)
            return UpstreamResponse(
                metadata: upstream.isParent ? classified(answer.metadata, by: upstream) : answer.metadata,
                body: WatchedBody(
                    body: answer.body, monitor: monitor, bandwidth: stream, slot: slot, pool: self))
        } catch {
            if let kind = error.metric { measured.errors.add(kind) }
            guard upstream.isParent, case .refused(var refusal) = error else { throw error }
            refusal.isOfParent = true
            refusal.authenticated = refusal.isPublic.map { !$0 } ?? refusal.authenticated
            throw .refused(refusal)
        }
    }

    /// Sends the request, and tells the monitor about its connection and its outcome.
    private func transmit(
        _ request: UpstreamRequest, to monitor: UpstreamMonitor, since start: ContinuousClock.Instant
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        let upstream = monitor.upstream
        // An upload takes as long as its body needs.
        let uploadTimeout: Duration? =
            if case .change(let change) = request.method { change.timeout } else { nil }
        let id = monitor.begin(.request(probedAfter: uploadTimeout ?? Self.probeDelay), since: start)
        // A server that the upstream redirected to earlier may respond while the upstream itself is down.
        let isOwn = request.url.origin == upstream.base.origin
        var request = request
        if isOwn, upstream.hasOwnConnections {
            let attempt = request.connection ?? ConnectionAttempt()
            monitor.follow(attempt, of: id)
            request.connection = attempt
        }
        let answered = UpstreamHealth.Outcome.answered(isTimed: uploadTimeout == nil)
        do {
            let response = try await transport.get(request)
            request.connection?.isAccepted.fulfil(true)
            monitor.handle(.ended(id, isOwn ? answered : .inconclusive))
            return response
        } catch {
            let isOfConnection =
                request.connection?.hasBegun == true && (error.isNobodyThere || error == .cancelled)
            request.connection?.isAccepted.fulfil(!isOfConnection)
            var outcome = UpstreamHealth.Outcome.failed(error)
            if case .refused = error, !error.mayBeOutage { outcome = answered }
            monitor.handle(
                .ended(id, error == .cancelled || error.concerns(upstream) ? outcome : .inconclusive))
            throw error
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
        if vagueParents.withLock({ $0.insert(parent).inserted }) {
            environment.logger.warning(
                "\(Upstream.displayName(parent.name)) does not say whether content is public, so all its content is treated as private; upgrade edgenode on it"
            )
        }
        return metadata
    }

    fileprivate func received(_ count: Int, from upstream: Upstream) {
        environment.lastBytes.withLock { $0 = clock.now }
        metrics[upstream.name].bytes.add(count)
        bandwidth.received.add(upstream.trafficSource, count)
    }
}

/// A body that reports received bytes and failures to the pool.
private struct WatchedBody: UpstreamBody {
    let body: any UpstreamBody
    let monitor: UpstreamMonitor
    let bandwidth: ThrottledStream
    /// The slot is freed when the body is released.
    let slot: DownloadSlots.DownloadSlot?
    let pool: UpstreamPool

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        let start = pool.clock.now
        let upstream = monitor.upstream
        do {
            let part = try await body.next()
            if let part { pool.received(part.readableBytes, from: upstream) }
            return part
        } catch {
            // A server that was throttled for a long time may disconnect, which says nothing about its
            // health.
            guard !bandwidth.wasHeldBack else { throw error }
            if let kind = error.metric { pool.metrics[upstream.name].errors.add(kind) }
            if error.concerns(upstream) { monitor.handle(.bodyFailed(error, since: start)) }
            throw error
        }
    }

    func cancel() { body.cancel() }
}

extension UpstreamFailure {
    /// The failure of a redirect target says nothing about the upstream's health.
    fileprivate func concerns(_ upstream: Upstream) -> Bool { location == upstream.base.origin.authority }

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
