import Bandwidth
import ChunkStore
import HTTPFront
import Logging
import PeerExchange
import Support
import Synchronization
import Upstream

/// Serves a body from the cache, from an in-flight download, or from its sources in order
/// (docs/architecture.md). Concurrent requests for a body share one download.
public final class FetchCoordinator: Sendable {
    public let store: ChunkStore
    public let policy: TransferPolicy
    package let clock: StoreClock
    /// The clock for timeouts, pauses and rates.
    package let monotonicClock: any MonotonicClock
    package let metrics: ContentMetrics
    package let audit: any AuditLog
    package let logger: Logger
    /// The client for peers; nil on a standalone node.
    package let peers: (any PeerClient)?
    let deltas: (any LayerDeltas)?
    private let tier = Mutex<(any SecondTier)?>(nil)
    package let meter: SourceMeter
    /// Sees each event of each download with its effects, in tests. It is called while the download is locked.
    package let observer = Mutex<(@Sendable (PullPlan.Event, [PullPlan.Effect]) -> Void)?>(nil)
    package let copyHints: CopyHints
    package let outages: ZoneOutages
    /// When each recently pushed tag passed through this node on its way to the registry.
    let passedPushes = Mutex(ExpiringCache<ReferenceName, ContinuousClock.Instant>(limit: 1024))
    let wrongAnswers: BadSourceCache
    let suspectParts = SuspectParts()
    let repeatedPulls = RepeatedPulls()
    package let unstored: UnstoredContent
    /// The bodies for which peers sent bad data that was relayed. No copy can be stored to replace it.
    let badlyRelayed = Mutex(ExpiringCache<ReferenceName, Void>(limit: 256))
    /// The blobs that failed verification with bytes from neighbors' unfinished downloads.
    let wrongPartials = Mutex(ExpiringCache<Digest, Void>(limit: 256))
    /// Whether a blob's parked bytes are all from servers or trusted peers.
    let trustedRemains = Mutex(ExpiringCache<Digest, Bool>(limit: 4096))
    private let answerLocks = (0..<64).map { _ in AsyncMutex() }
    private let downloads = Mutex<[DownloadKey: Download]>([:])
    /// The digests of finished downloads that peers knew only by their transfer ID.
    private let publishedFlights = Mutex(ExpiringCache<[UInt8], Digest>(limit: 256))
    private let parkedFlights = Mutex<[Download]>([])

    public convenience init(
        store: ChunkStore, policy: TransferPolicy = TransferPolicy(), clock: StoreClock = .system,
        metrics: ContentMetrics, audit: any AuditLog = NoAuditLog(), logger: Logger
    ) {
        self.init(
            store: store, policy: policy, clock: clock, metrics: metrics, audit: audit, peers: nil,
            logger: logger)
    }

    /// - Parameter peers: the client for peers, which are tried before upstream.
    package init(
        store: ChunkStore, policy: TransferPolicy = TransferPolicy(), clock: StoreClock = .system,
        metrics: ContentMetrics, audit: any AuditLog = NoAuditLog(), peers: (any PeerClient)?,
        deltas: (any LayerDeltas)? = nil,
        meter: SourceMeter = SourceMeter(), monotonicClock: any MonotonicClock = ContinuousClock(),
        logger: Logger
    ) {
        self.monotonicClock = monotonicClock
        copyHints = CopyHints(clock: monotonicClock)
        outages = ZoneOutages(clock: monotonicClock)
        wrongAnswers = BadSourceCache(clock: monotonicClock)
        unstored = UnstoredContent(clock: monotonicClock)
        self.meter = meter
        self.peers = peers
        self.deltas = deltas
        self.store = store
        self.policy = policy
        self.clock = clock
        self.metrics = metrics
        self.audit = audit
        self.logger = logger
    }

    package var secondTier: (any SecondTier)? {
        get { tier.withLock { $0 } }
        set { tier.withLock { $0 = newValue } }
    }

    package var hasSecondTier: Bool { secondTier != nil }

    /// The result of opening a body.
    package enum Opened: Sendable {
        case cached(Reference, StoredObject)
        /// `joined` is true if another request started the download.
        case streaming(BodyHead, Download.Subscription, joined: Bool)
    }

    /// The names of all in-flight downloads, including parked ones.
    public var inFlight: [ReferenceName] { downloads.withLock { $0.values.map(\.request.name) } }

    /// Whether a download that is not parked will store this name.
    package func isDownloading(_ name: ReferenceName) -> Bool {
        runningFlights.contains { $0.request.name == name && $0.isWanted }
    }

    var runningFlights: [Download] { downloads.withLock { Array($0.values) } }

    /// Returns the lock under which a mutable name's answer is read and replaced.
    func answerLock(for name: ReferenceName) -> AsyncMutex {
        answerLocks[Int(name.hashValue.magnitude % UInt(answerLocks.count))]
    }

    /// The number of transfers that are parked, waiting for a reader.
    public var parkedCount: Int { parkedFlights.withLock { $0.count } }

    /// Opens a body: joins its download or starts one, and waits until the response can begin.
    ///
    /// Canceling the caller only unsubscribes it; the download continues by its own rules.
    /// - Parameters:
    ///   - firstByte: the first byte that the caller needs. Only the requested ranges of a large body are
    ///     fetched, unless they cover much of it.
    ///   - count: the number of bytes that the caller needs; nil for the rest of the body.
    package func open(
        _ request: FetchRequest, firstByte: Int64 = 0, count: Int64? = nil
    ) async -> Result<Opened, FetchFailure> {
        let (subscription, joined) = subscription(request, firstByte: firstByte, count: count)
        do {
            switch try await subscription.download.opening(waitsForLink: request.waitsForLink) {
            case .success(.cached(let reference, let object)): return .success(.cached(reference, object))
            case .success(.streaming(var head)):
                if let total = head.total, total <= Holdback.limit {
                    // The whole body is withheld until it is verified. Wait here, so that a failure yields an
                    // error status instead of an aborted response.
                    subscription.download.handle(.wantsAll)
                    _ = try await subscription.download.proven.value().get()
                }
                if await subscription.download.failsWithPartials() {
                    return await open(request, firstByte: firstByte, count: count)
                }
                head.isPrivate = subscription.download.isPrivate
                return .success(.streaming(head, subscription, joined: joined))
            case .failure(let failure): return .failure(failure)
            }
        } catch {
            return .failure(FetchFailure(error))
        }
    }

    /// Looks up the download or registers a new one, without suspending in between.
    private func subscription(
        _ request: FetchRequest, firstByte: Int64, count: Int64?
    ) -> (Download.Subscription, joined: Bool) {
        let (subscription, download): (Download.Subscription, started: Download?) = downloads.withLock {
            downloads in
            if let subscription = downloads[request.key]?.subscribe(for: request.name) {
                return (subscription, nil)
            }
            let before = downloads[request.key]
            // The same bytes may have been in flight under another key.
            let ending = downloads.values.filter { $0 === before || $0.isParking(request.expected) }
            // A download that peers corrupted is about to be restarted without them. A request that arrives
            // before the restart must avoid them too.
            let download = Download(
                request, coordinator: self, firstByte: firstByte, count: count,
                prefersPeers: before?.successorPrefersPeers ?? true, predecessors: ending)
            let subscription = download.subscribeFirst()
            downloads[request.key] = download
            return (subscription, download)
        }
        if let download { launch(download) }
        return (subscription, download == nil)
    }

    /// Starts a download that passes one range from a trusted source on to one reader. No other request joins it.
    func pass(_ range: Range<Int64>, of whole: Download, size: Int64?) -> Download.Subscription {
        var request = whole.originalRequest
        request.size = size
        return RequestChain.$current.withValue(whole.chain) {
            let download = Download(request, coordinator: self, window: range)
            let subscription = download.subscribeFirst()
            launch(download)
            return subscription
        }
    }

    private func launch(_ download: Download, restarts: Int = 1) {
        metrics.inFlight.add()
        RequestChain.detached {
            await Flow.$current.withValue(download.flow) { await download.run() }
            self.metrics.inFlight.subtract()
            download.reportEnd()
            let next: Download? = self.downloads.withLock { downloads in
                guard downloads[download.request.key] === download else { return nil }
                downloads[download.request.key] = nil
                // After bad data, fetch the body again from the start, so that the next request finds it.
                guard restarts > 0, download.isWorthRestarting else { return nil }
                let again = Download(
                    download.originalRequest, coordinator: self, prefersPeers: download.successorPrefersPeers)
                downloads[download.request.key] = again
                return again
            }
            download.ended.fulfil(())
            if let next { self.launch(next, restarts: restarts - 1) }
        }
    }

    /// Returns a cached object for a response. A large file may not be verified yet.
    package func cached(_ digest: Digest) async throws -> StoredObject? {
        let object = try await store.object(digest, comparedUpTo: policy.comparedFirst)
        guard let comparison = object?.comparison, !comparison.isPiecewise, policy.verificationTimeout > .zero
        else { return object }
        let outcome = OneShot<Bool>()
        let deadline = monotonicClock.now + policy.verificationTimeout
        Task { outcome.fulfil(await comparison.passes()) }
        guard (try? await outcome.value(until: deadline, clock: monotonicClock)) != nil else { return object }
        // By now, an intact object is in memory and a corrupt one has been removed.
        return try await store.object(digest, comparedUpTo: policy.comparedFirst)
    }

    // MARK: for downloads

    /// Returns the body stored under `name`, if its bytes are cached.
    /// - Throws: `.tooManyFiles`. Any other read error returns nil, so that the body is fetched again.
    package func local(_ name: ReferenceName) async throws(FetchFailure) -> (Reference, StoredObject)? {
        // Each lookup that finds the bytes counts as an access.
        if case (let reference, let object?)? = store.hotReference(name) { return (reference, object) }
        do {
            guard let reference = try await store.reference(name) else { return nil }
            // The reference that was just read has the location of small content, which saves a second index
            // query.
            if case (let same, let object?)? = store.hotReference(name), same == reference {
                return (same, object)
            }
            return try await cached(reference.digest).map { (reference, $0) }
        } catch {
            let failure = FetchFailure(error)
            if case .tooManyFiles = failure { throw failure }
            logger.error("failed to read \(name) from the store; fetching it again: \(error)")
            return nil
        }
    }

    /// - Parameter names: other names under which the body was requested.
    func publish(
        _ ingest: Ingest, _ reference: Reference, names: [ReferenceName] = [], _ verdict: VerificationResult,
        isGrouped: Bool = false
    ) async throws -> StoredObject {
        if verdict.isHostile {
            logger.warning(
                "\(reference.name) passed verification, but is an ambiguous archive: different tools may extract different files from it"
            )
        }
        let others = names.map { name in
            var other = reference
            other.name = name
            return other
        }
        let object = try await ingest.publish(
            [reference] + others, staysWhole: verdict.isHostile, isGrouped: isGrouped)
        audit.record(.stored(reference, digest: object.digest))
        return object
    }

    /// Logs, counts and audits a digest mismatch in data from `sources`, and returns the failure.
    package func reportDigestMismatch(_ sources: [String], about name: ReferenceName, found: Digest)
        -> FetchFailure
    {
        let who = sources.joined(separator: ", ")
        let what =
            "digest mismatch for \(name): \(who) sent data with digest \(found); the data was discarded"
        metrics.mismatches.add()
        logger.error("\(what)")
        audit.record(
            AuditEvent(.policy, name.text, reason: "mismatch: dropped", origin: who, digest: "\(found)"))
        return .mismatch(what)
    }

    /// Remembers the digest of a finished download for a limited time.
    func notePublished(_ download: [UInt8], as digest: Digest) {
        guard peers != nil else { return }
        publishedFlights.withLock { $0.set(digest, for: download, until: monotonicClock.now + .seconds(60)) }
    }

    func published(_ download: [UInt8]) -> Digest? {
        publishedFlights.withLock { $0.value(for: download, now: monotonicClock.now) }
    }

    /// Logs that content was served but could not be cached.
    package func logCacheFailure(_ name: ReferenceName, because error: any Error) {
        logger.log(level: .ofUnstored(error), "serving \(name) without caching it: \(error)")
    }

    /// Records whether a download is parked, and abandons the oldest one if there are too many.
    func setParked(_ download: Download, _ isParked: Bool) {
        let oldest: Download? = parkedFlights.withLock { parked in
            parked.removeAll { $0 === download }
            if isParked { parked.append(download) }
            return parked.count > policy.parkedAtMost ? parked.removeFirst() : nil
        }
        oldest?.handle(.displaced)
    }
}

extension FetchCoordinator {
    /// Fetches a body and waits until it is in the store.
    /// - Returns: the failure, or nil on success.
    package func bring(_ request: FetchRequest) async -> FetchFailure? {
        var request = request
        request.isRead = false
        switch await open(request) {
        case .success(.cached): return nil
        case .failure(let failure): return failure
        case .success(.streaming(_, let subscription, _)):
            do {
                defer { withExtendedLifetime(subscription) {} }
                return try await subscription.download.waitForCommit() ? nil : .notCached
            } catch {
                return FetchFailure(error)
            }
        }
    }

    /// Returns a reader for a whole body from a single source. Only the body's length is checked.
    /// - Throws: `FetchFailure`; `.notCached` if the body is already in the store instead of in flight.
    package func read(_ name: ReferenceName, from source: any BodySource) async throws -> any BodyProducer {
        let request = FetchRequest(
            name: name, limit: .max, sources: [Fallback(source)], verifier: { DigestVerifier() })
        switch await open(request) {
        case .success(.streaming(let head, let subscription, _)):
            return DownloadReader(subscription, head: head, range: nil, includesPrivate: true)
        case .success(.cached): throw FetchFailure.notCached
        case .failure(let failure): throw failure
        }
    }
}
