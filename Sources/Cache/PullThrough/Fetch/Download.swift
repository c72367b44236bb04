import Bandwidth
import ChunkStore
import PeerExchange
import Support
import Synchronization

/// An in-flight download of one body, shared by all of its readers.
///
/// `FetchCoordinator` owns the download, which runs in its own task. Readers subscribe, read the received
/// bytes at their own pace and leave; no reader can stall another. `PullPlan` decides where the bytes come
/// from, `Transfer` fetches them, and `DownloadReader` is one reader.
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
        /// When a peer last requested bytes of the body. A peer has no subscription between two requests.
        var peerAsked: ContinuousClock.Instant?
        /// The names, other than the request's own, under which readers requested the body.
        var otherNames: [ReferenceName] = []
        /// Whether new readers are rejected.
        var isClosed = false
        /// Whether a server has been preferred to peers that have the body.
        var isOutpaced = false
        /// False once the body is known to be public.
        var isPrivate = true
        var ingest: Ingest?
        /// Set when the body can no longer be stored.
        var relay: Relay?
        /// Fulfilled when a reader subscribes, or needs more, while the transfer is on standby.
        var demand: OneShot<Bool>?
        /// Fulfilled at the plan's next step.
        var progress: OneShot<Void>?
        /// Called when the last reader leaves, to cancel an abandoned transfer from peers.
        var whenLonely: (@Sendable () -> Void)?

        var layerDemand: DownloadDemand {
            if clients.count > peers.count { return .client }
            return peers.isEmpty && peerAsked == nil ? .background : .peer
        }

        func isWanted(_ now: ContinuousClock.Instant) -> Bool {
            !readers.isEmpty || peerAsked.map { now - $0 < Download.peerTimeout } ?? false
        }
    }

    /// How long a peer counts as a reader after its last request.
    static let peerTimeout = Duration.seconds(3)
    /// How long a download waits for its delta bases to be committed.
    private static let baseTimeout = Duration.seconds(10)

    let request: FetchRequest
    let coordinator: FetchCoordinator
    /// Set for a blob of a repository.
    let layer: (any LayerTransfer)?
    /// The name of the source that is the second tier.
    let bucket: String?
    private let layerDemand = Watched(DownloadDemand.background)
    /// The request before `layer` replaced its sources.
    let originalRequest: FetchRequest
    /// Fulfilled when the response to a reader can begin.
    let head = OneShot<Result<OpenResult, FetchFailure>>()
    /// Fulfilled with the body's size when the last bytes may be sent, or with the failure.
    let proven = OneShot<Result<Int64, FetchFailure>>()
    /// Fulfilled when readers may switch to the relay.
    let relayed = OneShot<Void>()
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
    let prefersNodes: Bool
    /// Earlier downloads that may still be saving their partial data.
    private let predecessors: Mutex<[Download]>

    /// - Parameters:
    ///   - firstByte: the first byte that the first reader needs.
    ///   - count: the number of bytes that it needs; nil for the rest of the body.
    init(
        _ request: FetchRequest, coordinator: FetchCoordinator, firstByte: Int64 = 0, count: Int64? = nil,
        prefersNodes: Bool = true, predecessors: [Download] = []
    ) {
        originalRequest = request
        var request = request
        if let expected = request.expected {
            request.sources = coordinator.wrongAnswers.ordered(request.sources, for: expected)
        }
        layer = coordinator.deltas?.transfer(for: request, demand: layerDemand)
        request.sources = layer?.sources ?? request.sources
        // The first source that a layer's transfer opens decides on a delta, and the second tier offers none.
        let bucket = request.expected == nil ? nil : coordinator.secondTier?.source(for: request)
        self.bucket = bucket?.name
        if let expected = request.expected, let bucket {
            request.add(bucket: bucket, rankedBy: coordinator.meter)
            request.sources = coordinator.wrongAnswers.ordered(request.sources, for: expected)
        }
        self.request = request
        flow = Flow(size: request.size)
        self.coordinator = coordinator
        self.prefersNodes = prefersNodes
        self.predecessors = Mutex(predecessors)
        var body = PullPlan.Body()
        body.fallsBack = request.sources.map(\.onAnyFailure)
        body.isDigestNamed = request.expected != nil
        (body.size, body.limit, body.fillLimit) = (request.size, request.limit, request.fillLimit)
        (body.firstByte, body.firstCount) = (firstByte, count)
        body.asksNodes = coordinator.peers != nil && request.peers != nil
        body.asksNodesLast = !prefersNodes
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
            var transfer = Transfer(self, feed, remains)
            try await transfer.run()
        } catch {
            await fail(FetchFailure(error))
        }
        await layer?.end()
    }

    /// A client receives a body before it is committed, and may request the next version at once.
    private func waitForBases() async {
        guard let layer else { return }
        let deadline = ContinuousClock.now + Self.baseTimeout
        for other in coordinator.runningFlights {
            guard case .success(let size)? = other.proven.current,
                layer.waitsForCommit(of: other.request.name, size: size)
            else { continue }
            do { try await other.ended.value(within: max(.zero, deadline - .now)) } catch { return }
        }
    }

    /// Returns the partial download of a digest-named body that an earlier transfer left before a restart or
    /// a network failure.
    private func remains(_ feed: VerifierFeed) async -> Ingest? {
        guard let expected = request.expected else { return nil }
        do {
            return try await coordinator.store.parkedIngest(expected: expected, observer: feed)
        } catch {
            coordinator.logger.notice("failed to read the partial download of \(request.name): \(error)")
            return nil
        }
    }

    /// Passes the outcome of the last step to the plan and returns the next step.
    func next(_ event: PullPlan.Event) -> PullPlan.Step {
        let (step, progress) = state.withLock { state in
            switch event {
            case .outpaced, .passedOver:
                if !exchange(&state.isOutpaced, with: true) { coordinator.metrics.outpaced.add() }
            default: break
            }
            let now = ContinuousClock.now
            let step = state.plan.next(event, isWanted: state.isWanted(now), now: now)
            // Under the same lock, so that a new reader either wakes the transfer or finds the download
            // closed.
            switch step {
            // The first reader may have requested the whole body before the transfer went on standby.
            case .waitForDemand: state.demand = state.plan.isDue ? nil : OneShot()
            case .giveUp: state.isClosed = true
            default: break
            }
            return (step, state.progress.take())
        }
        progress?.fulfil(())
        return step
    }

    /// Waits until a reader subscribes or needs more.
    /// - Returns: false on timeout.
    func waitForDemand(for timeout: Duration) async -> Bool {
        let (demand, isLonely) = state.withLock { ($0.demand, $0.readers.isEmpty) }
        guard let demand else { return true }
        if isLonely { coordinator.parked(demand) }
        if let came = try? await demand.value(within: timeout) { return came }
        return !demand.fulfil(false)
    }

    /// Returns whether the body has no readers, and too much is missing to finish it without any.
    func isAbandoned(at received: Int64) -> Bool {
        state.withLock { !$0.isWanted(.now) && !$0.plan.continuesWithoutReaders(received: received) }
    }

    /// Marks the body as verified, which releases its last bytes to the readers.
    func succeed(size: Int64) {
        proven.fulfil(.success(size))
        state.withLock { $0.relay }?.finish(.success(()))
    }

    /// Waits until the body is verified and the download has ended, and returns whether the store accepted it.
    @discardableResult
    func waitForCommit() async throws -> Bool {
        _ = try await proven.value().get()
        try await ended.value()
        return try await coordinator.store.reference(request.name) != nil
    }

    /// Aborts all readers. The bytes are discarded, unless they belong to a digest-named body that can be
    /// resumed.
    private func fail(_ failure: FetchFailure) async {
        arriving.hasFailed = true
        if case .mismatch = failure { await partials.reject(of: self) }
        // The download that completes the body will check these parts.
        if let expected = request.expected {
            coordinator.suspectParts.note(contributors.parts + arriving.drainSuspected(), of: expected)
        }
        let (ingest, relay, progress) = state.withLock { state in
            state.isClosed = true
            return (state.ingest, state.relay, state.progress.take())
        }
        head.fulfil(.failure(failure))
        proven.fulfil(.failure(failure))
        relayed.fulfil(())
        progress?.fulfil(())
        relay?.finish(.failure(failure))
        if request.expected != nil, relay == nil, failure.leavesGoodBytes {
            await ingest?.park()
        } else {
            ingest?.fail(failure)
            await ingest?.abandon()
        }
    }

    /// Whether the download failed in a way that another attempt may avoid.
    var isWorthRestarting: Bool {
        guard case .failure(let failure)? = proven.current else { return false }
        return state.withLock { $0.plan.restarts(after: failure) }
    }

    /// Whether the next download asks peers first. False after peers sent bad data.
    var successorPrefersNodes: Bool {
        !isWorthRestarting || prefersNodes && !state.withLock { $0.plan.hasNodesBytes }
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

    // MARK: readers

    /// Subscribes a reader. Returns nil if the start of the body is no longer available, or if the download
    /// has failed.
    /// - Parameter name: the name under which the reader requested the body.
    func subscribe(for name: ReferenceName, isPeer: Bool = false) -> Subscription? {
        let (subscription, demand): (Subscription?, OneShot<Bool>?) = state.withLock { state in
            guard !state.isClosed else { return (nil, nil) }
            state.nextReader += 1
            let id = state.nextReader
            if let relay = state.relay, !relay.join(id, at: 0) { return (nil, nil) }
            state.readers[id] = .some(nil)
            if !Flow.isPrefetch { state.clients.insert(id) }
            if !Flow.isPrefetch, isPeer { state.peers.insert(id) }
            layerDemand.update { [state] in $0 = state.layerDemand }
            flow.priority = state.clients.isEmpty ? .ahead : .client
            if name != request.name, !state.otherNames.contains(name) { state.otherNames.append(name) }
            return (Subscription(id: id, download: self), state.demand.take())
        }
        demand?.fulfil(true)
        return subscription
    }

    /// A reader's subscription to a download. It ends when this object is released.
    package final class Subscription: Sendable {
        let id: UInt64
        let download: Download

        fileprivate init(id: UInt64, download: Download) {
            self.id = id
            self.download = download
        }

        deinit { download.leave(id) }
    }

    private func leave(_ id: UInt64) {
        let (relay, whenLonely) = state.withLock { state in
            state.readers[id] = nil
            state.clients.remove(id)
            state.peers.remove(id)
            layerDemand.update { [state] in $0 = state.layerDemand }
            if state.clients.isEmpty, !state.readers.isEmpty { flow.priority = .ahead }
            return (state.relay, state.readers.isEmpty ? state.whenLonely : nil)
        }
        relay?.leave(id)
        whenLonely?()
    }

    /// Records that a reader is now waiting at `position`. Only transfers from peers use this, to order their
    /// pieces.
    func moved(_ reader: UInt64, to position: Int64) {
        guard coordinator.peers != nil else { return }
        state.withLock { state in
            if state.readers[reader] != nil { state.readers[reader] = position }
        }
    }

    /// The lowest offset at which a reader is waiting; 0 if there is no reader.
    var lowestPosition: Int64 { state.withLock { $0.readers.values.compactMap(\.self).min() ?? 0 } }

    /// Returns the prefix of `range` that is known to belong to the same body as the bytes from `start`, or
    /// nil if no byte is known to yet.
    func confirmedPrefix(_ range: Range<Int64>, readFrom start: Int64) -> Range<Int64>? {
        guard let end = state.withLock({ $0.plan.sureEnd }), start <= end, end < range.upperBound
        else { return range }
        return range.lowerBound < end ? range.lowerBound..<end : nil
    }

    /// Waits for the plan's next step, or for the end of the download.
    func progress() async throws {
        let progress: OneShot<Void>? = state.withLock { state in
            guard !state.isClosed else { return nil }
            let progress = state.progress ?? OneShot()
            state.progress = progress
            return progress
        }
        if let progress { try await progress.value() } else { _ = try await proven.value() }
    }
}
