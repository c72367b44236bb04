import Bandwidth
import ChunkStore
import PeerExchange
import Support
import Synchronization
import Upstream

/// An in-flight download of one body, shared by all of its readers.
///
/// `FetchCoordinator` owns the download, which runs in its own task. Readers subscribe, read the received
/// bytes at their own pace and leave; no reader can stall another. `PullPlan` decides where the bytes come
/// from, `Transfer` performs its effects, `DownloadSink` takes the bytes, and `DownloadReader` is one reader.
package final class Download: Sendable {
    enum OpenResult: Sendable {
        /// The body turned out to be cached already.
        case cached(Reference, StoredObject)
        case streaming(BodyHead)
    }

    struct State {
        var plan: PullPlan
        /// The offset at which each reader is waiting; nil until it starts to read.
        var readers: [UInt64: Int64?] = [:]
        /// The readers that are waiting clients, as opposed to prefetches.
        var clients: Set<UInt64> = []
        /// Those of `clients` that are peers.
        var peers: Set<UInt64> = []
        var nextReader: UInt64 = 0
        /// The names, other than the request's own, under which readers requested the body.
        var otherNames: [ReferenceName] = []
        /// Whether new readers are rejected.
        var isClosed = false
        /// Whether a server has been preferred to peers that have the body.
        var isOutpaced = false
        /// False once the body is known to be public.
        var isPrivate = true
        var ingest: Ingest?
        /// The peers on whose word bytes were taken; nil if nobody vouches for some of them.
        var vouchers: Set<PeerName>? = []
        /// Fulfilled once the download waits for the link, and replaced when it has found a sender.
        var outage = OneShot<UpstreamFailure>()
        /// Set when the body can no longer be stored.
        var relay: Relay?
        /// Fulfilled at the plan's next event.
        var progress: OneShot<Void>?

        var layerDemand: DownloadDemand {
            if clients.count > peers.count { return .client }
            return peers.isEmpty && plan.demand.peerAskedAt == nil ? .background : .peer
        }
    }

    /// How long a download waits for its delta bases to be committed.
    private static let baseTimeout = Duration.seconds(10)

    let request: FetchRequest
    let coordinator: FetchCoordinator
    /// Set for a blob of a repository.
    let layer: (any LayerTransfer)?
    /// The name of the source that is the second tier.
    let bucket: String?
    let layerDemand = Watched(DownloadDemand.background)
    /// The request before the bucket was added to its sources.
    let originalRequest: FetchRequest
    /// Set if the download passes only this range on to its one reader, from a trusted source.
    let window: Range<Int64>?
    /// The nodes that have forwarded the first request.
    let chain = RequestChain.current
    /// The plan's effects, in order.
    let effects: AsyncStream<PullPlan.Effect>
    private let queue: AsyncStream<PullPlan.Effect>.Continuation
    let lease = HeldLease()
    /// Fulfilled when the response to a reader can begin.
    let head = OneShot<Result<OpenResult, FetchFailure>>()
    /// Fulfilled with the body's size when the last bytes may be sent, or with the failure.
    let proven = OneShot<Result<Int64, FetchFailure>>()
    /// Fulfilled when the body is verified or has failed, or when readers must switch to the relay.
    let settled = OneShot<Void>()
    let state: Mutex<State>
    let contributors = BodyContributors()
    let partials = NeighborPartials()
    /// The download's flow in the bandwidth limiter. It has client priority while a client is reading.
    let flow: Flow
    /// The bytes received from peers that are not verified yet.
    let arriving = ArrivingBytes()
    /// Fulfilled when the download will save no more of its bytes for a successor.
    let ended = OneShot<Void>()
    /// Identifies the bytes to peers while their digest is unknown.
    let transferID = withUnsafeBytes(of: (UInt64.random(in: 0 ... .max), UInt64.random(in: 0 ... .max))) {
        Array($0)
    }
    /// False after peers sent bad data. They are then asked only if the sources fail.
    let prefersPeers: Bool
    /// Earlier downloads that may still be saving their partial data.
    private let predecessors: Mutex<[Download]>

    /// - Parameters:
    ///   - firstByte: the first byte that the first reader needs.
    ///   - count: the number of bytes that it needs; nil for the rest of the body.
    init(
        _ request: FetchRequest, coordinator: FetchCoordinator, firstByte: Int64 = 0, count: Int64? = nil,
        window: Range<Int64>? = nil, prefersPeers: Bool = true, predecessors: [Download] = []
    ) {
        (effects, queue) = AsyncStream.makeStream()
        originalRequest = request
        self.window = window
        var request = request
        if let expected = request.expected {
            request.sources = coordinator.wrongAnswers.ordered(request.sources, for: expected)
        }
        layer = window == nil ? coordinator.deltas?.transfer(for: request, demand: layerDemand) : nil
        let bucket = request.expected == nil ? nil : coordinator.secondTier?.source(for: request)
        self.bucket = bucket?.name
        if let expected = request.expected, let bucket {
            request.add(bucket: bucket, rankedBy: coordinator.meter)
            request.sources = coordinator.wrongAnswers.ordered(request.sources, for: expected)
        }
        self.request = request
        flow = Flow(size: request.size)
        self.coordinator = coordinator
        self.prefersPeers = prefersPeers
        self.predecessors = Mutex(predecessors)
        var body = PullPlan.Body()
        body.fallsBack = request.sources.map(\.onAnyFailure)
        body.isDigestNamed = request.expected != nil
        (body.size, body.limit, body.fillLimit) = (request.size, request.limit, request.fillLimit)
        (body.firstByte, body.firstCount) = (firstByte, count)
        body.window = window
        body.asksPeers = coordinator.peers != nil && request.peers != nil
        body.asksPeersLast = !prefersPeers
        body.isForNobody = request.isRefresh
        body.isOfPull = request.expected != nil && request.size != nil
        state = Mutex(State(plan: PullPlan(body, policy: coordinator.policy)))
    }

    /// Runs the download to completion.
    func run() async {
        // Wait until earlier downloads have released their bytes. This task is never canceled.
        let earlier = predecessors.withLock { exchange(&$0, with: []) }
        for download in earlier { try? await download.ended.value() }
        do {
            guard window == nil else {
                return try await Transfer(self, VerifierFeed(DigestVerifier(), expected: nil)).run()
            }
            if !request.isRefresh, let (reference, object) = try await coordinator.local(request.name) {
                state.withLock { $0.isClosed = true }
                head.fulfil(.success(.cached(reference, object)))
                return
            }
            coordinator.meter.forgetChoice(for: subject)
            await waitForBases()
            let feed = VerifierFeed(request.verifier(), expected: request.expected)
            let remains = await remains(feed)
            state.withLock { $0.ingest = remains }
            try await Transfer(self, feed).run()
        } catch {
            await fail(FetchFailure(error))
        }
        await layer?.end()
    }

    /// A client receives a body before it is committed, and may request the next version at once.
    private func waitForBases() async {
        guard let layer else { return }
        let deadline = clock.now + Self.baseTimeout
        for other in coordinator.runningFlights {
            guard case .success(let size)? = other.proven.current,
                layer.waitsForCommit(of: other.request.name, size: size)
            else { continue }
            do { try await other.ended.value(until: deadline, clock: clock) } catch { return }
        }
    }

    /// Returns the partial download of a digest-named body that an earlier transfer left before a restart or
    /// a network failure.
    private func remains(_ feed: VerifierFeed) async -> Ingest? {
        guard let expected = request.expected else { return nil }
        do {
            let remains = try await coordinator.store.parkedIngest(expected: expected, observer: feed)
            inheritTrust(in: expected, hasRemains: remains != nil)
            return remains
        } catch {
            coordinator.logger.notice("failed to read the partial download of \(request.name): \(error)")
            return nil
        }
    }

    // MARK: the plan

    /// Passes an event to the plan, and queues its effects for the transfer.
    @discardableResult
    func handle(_ event: PullPlan.Event) -> [PullPlan.Effect] {
        let (effects, progress, outage, failure) = state.withLock { state in
            let effects = handle(event, &state)
            if state.plan.offer != nil, state.outage.current != nil { state.outage = OneShot() }
            return (effects, state.progress.take(), state.outage, state.plan.awaitedOutage)
        }
        progress?.fulfil(())
        if let failure, outage.fulfil(failure) { request.report?(FetchFailure(failure), false) }
        return effects
    }

    /// The lock orders the effects, and makes a new reader either resume the download or find it closed.
    @discardableResult
    func handle(_ event: PullPlan.Event, _ state: inout State) -> [PullPlan.Effect] {
        let effects = state.plan.handle(event, now: clock.now)
        if state.plan.peers.arePassedOver, !exchange(&state.isOutpaced, with: true) {
            coordinator.metrics.outpaced.add()
        }
        if effects.contains(where: \.isGivingUp) { state.isClosed = true }
        coordinator.observer.withLock { $0 }?(event, effects)
        for effect in effects { queue.yield(effect) }
        return effects
    }

    /// Waits until the response to a reader can begin.
    /// - Parameter waitsForLink: if false, the result is a failure as soon as the download waits for the link. The
    ///   download goes on waiting, because other readers may share it.
    func opening(waitsForLink: Bool) async throws -> Result<OpenResult, FetchFailure> {
        if waitsForLink { return try await head.value() }
        let outage = state.withLock { $0.outage }
        if let failure = outage.current { return .failure(FetchFailure(failure)) }
        return try await firstResult(
            of: { try await self.head.value() }, or: { .failure(FetchFailure(try await outage.value())) })
    }

    /// Whether the body has a reader, or a peer requested it a moment ago.
    var isWanted: Bool { state.withLock { $0.plan.demand.isWanted(clock.now) } }
    /// Whether the main transfer is paused, because the readers want only ranges.
    var isLazy: Bool { state.withLock { $0.plan.demand.isLazy } }
    var ingest: Ingest? { state.withLock { $0.ingest } }
    var relay: Relay? { state.withLock { $0.relay } }
    var clock: any MonotonicClock { coordinator.monotonicClock }

    // MARK: the end

    /// Marks the body as verified, which releases its last bytes to the readers.
    func succeed(size: Int64) {
        proven.fulfil(.success(size))
        settled.fulfil(())
        state.withLock { $0.relay }?.finish(.success(()))
    }

    /// Waits until the download has ended or is only passed on, and returns whether the store accepted the body.
    func waitForCommit() async throws -> Bool {
        try await ended.value()
        _ = try proven.current?.get()
        return try await coordinator.store.reference(request.name) != nil
    }

    /// Aborts all readers. The bytes are discarded, unless they belong to a digest-named body that can be
    /// resumed.
    private func fail(_ failure: FetchFailure) async {
        arriving.hasFailed = true
        if case .mismatch = failure { await partials.reject(of: self) }
        // The download that completes the body will check these parts.
        if let expected = request.expected {
            coordinator.suspectParts.note(
                contributors.parts + arriving.drainSuspected(), of: expected, now: clock.now)
        }
        let (ingest, relay, progress) = state.withLock { state in
            state.isClosed = true
            return (state.ingest, state.relay, state.progress.take())
        }
        head.fulfil(.failure(failure))
        proven.fulfil(.failure(failure))
        settled.fulfil(())
        progress?.fulfil(())
        relay?.finish(.failure(failure))
        if let expected = request.expected, relay == nil, failure.leavesGoodBytes {
            if ingest != nil { rememberTrust(in: expected) }
            await ingest?.park()
        } else {
            ingest?.fail(failure)
            await ingest?.abandon()
        }
    }

    /// Passes the outcome to `FetchRequest.report`.
    func reportEnd() {
        let hadBegun = if case .success = head.current { true } else { false }
        let failure: FetchFailure? = if case .failure(let failure) = proven.current { failure } else { nil }
        request.report?(failure, hadBegun)
    }

    /// Whether the download failed in a way that another attempt may avoid.
    var isWorthRestarting: Bool {
        switch proven.current {
        case .failure(.bytesDiffer): true
        case .failure(.mismatch): state.withLock { $0.plan.mayAvoidMismatch }
        default: false
        }
    }

    /// Whether the next download asks peers first. False after peers sent bad data.
    var successorPrefersPeers: Bool {
        !isWorthRestarting || prefersPeers && !state.withLock { $0.plan.progress.hasPeerBytes }
    }

    /// Returns whether the download is closed and may still be saving bytes of `digest` for a successor.
    func isParking(_ digest: Digest?) -> Bool {
        digest != nil && request.expected == digest && state.withLock { $0.isClosed }
    }

    // MARK: privacy

    /// Whether only clients with access to private content may read the body.
    var isPrivate: Bool { state.withLock { $0.isPrivate } }

    /// Records whether the next bytes are private. Bytes that required credentials make the whole body
    /// private, even for current readers: those without access to private content get no more of it.
    func note(isPrivate: Bool) {
        guard isPrivate, request.access == nil else { return }
        if !state.withLock({ exchange(&$0.isPrivate, with: true) }) { offerBytes() }
    }

    /// Lets neighbors read the next bytes if the download is parked, with the current visibility.
    func offerBytes() {
        guard request.peers != nil, coordinator.peers != nil, !request.isStated else { return }
        let (ingest, isPrivate) = state.withLock { ($0.ingest, $0.isPrivate) }
        ingest?.offer(as: PartialOffer.Label(request.name, isPrivate ? .private : .public))
    }
}
