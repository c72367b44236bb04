import Bandwidth
import ChunkStore
import LayerDelta
import Logging
import PeerExchange
import PullThrough
import Support
import Synchronization

/// The settings of `[bandwidth]` that concern deltas.
package struct DeltaSettings: Sendable, Equatable {
    package var isEnabled: Bool
    /// Whether fewer bytes matter more than time.
    package var isMetered: Bool
    package var hasParent: Bool
    /// Whether the node belongs to a site, all of whose nodes have the head office as a parent.
    package var isEnrolled: Bool

    package init(
        isEnabled: Bool = true, isMetered: Bool = false, hasParent: Bool = false, isEnrolled: Bool = false
    ) {
        (self.isEnabled, self.isMetered) = (isEnabled, isMetered)
        (self.hasParent, self.isEnrolled) = (hasParent, isEnrolled)
    }

    var effort: DeltaEncoder.Effort { isMetered ? .high : .normal }
}

/// What the sending and the receiving side of a node share.
final class DeltaContext: Sendable {
    let store: ChunkStore
    let peers: (any PeerClient)?
    let cache: DeltaCache
    let finder: BaseFinder
    let metrics: DeltaMetrics
    let logger: Logger
    let clock: any MonotonicClock
    let settings: Mutex<DeltaSettings>
    let limits: DeltaLimits
    /// These bound the memory of the deltas that are being applied. A decoder stays occupied while its link is slow or
    /// down, so clients have their own, for large and for small layers.
    let decoders: AsyncSemaphore
    private let clientDecoders: AsyncSemaphore
    private let smallDecoders: AsyncSemaphore
    /// The layers for which a delta failed. They are fetched whole for a while.
    let failures = Mutex(ExpiringCache<Digest, Void>(limit: 1024))
    let wholeLayers: WholeLayerLog
    /// The number of downloads of layers and module zips that have ended.
    let endedDownloads = Watched(0)
    private let links = Mutex(ExpiringCache<String, SenderLink>(limit: 256))
    private let bandwidth: BandwidthLimiter?
    private let meter: SourceMeter
    /// The threads for urgent and for other work, created on first use.
    private let pools = Mutex<[Bool: BlockingPool]>([:])

    init(
        directory: String, settings: DeltaSettings, limits: DeltaLimits, store: ChunkStore,
        peers: (any PeerClient)?,
        metrics: DeltaMetrics, logger: Logger, bandwidth: BandwidthLimiter?, meter: SourceMeter,
        clock: any MonotonicClock
    ) {
        self.bandwidth = bandwidth
        self.meter = meter
        self.store = store
        self.peers = peers
        self.metrics = metrics
        self.logger = logger
        self.clock = clock
        wholeLayers = WholeLayerLog(clock: clock)
        cache = DeltaCache(directory: directory, store: store)
        finder = BaseFinder(store: store, peers: peers)
        self.settings = Mutex(settings)
        self.limits = limits
        decoders = AsyncSemaphore(limits.jobs)
        clientDecoders = AsyncSemaphore(limits.jobs)
        smallDecoders = AsyncSemaphore(limits.jobs)
    }

    /// Whether a client waits for the current task's download.
    var isClientWaiting: Bool { Flow.current?.priority == .client }

    /// Whether the current task's download uses a delta even if the plain layer is faster.
    var prefersFewerBytes: Bool { !isClientWaiting || isLinkLimited }

    /// Whether the link is metered or has a bandwidth limit.
    var isLinkLimited: Bool { settings.withLock { $0.isMetered } || bandwidth?.rate ?? 0 > 0 }

    /// Returns the decoders for a layer of the current task's download.
    func decoders(for target: TargetLayer) -> AsyncSemaphore {
        if !isClientWaiting { return decoders }
        return target.isSmall ? smallDecoders : clientDecoders
    }

    /// Returns the size of a stored layer.
    func size(of digest: Digest) async -> Int64? { try? await store.look { try $0.size(of: digest) } }

    func noteEndOfDownload() { endedDownloads.update { $0 += 1 } }

    func link(to sender: String) -> SenderLink {
        links.withLock { links in
            let link =
                links.value(for: sender, now: clock.now) ?? SenderLink(to: sender, meter: meter, clock: clock)
            links.set(link, for: sender, until: clock.now + .seconds(30 * 86400))
            return link
        }
    }

    /// - Parameters:
    ///   - subject: the layer for which temporary files are needed.
    ///   - isUrgent: whether a client waits for the work. Other work runs at a low priority.
    func resources(for subject: Digest? = nil, isUrgent: Bool = false) async throws -> DeltaResources {
        await cache.prepare()
        let pool = try pools.withLock { pools in
            let running =
                try pools[isUrgent]
                ?? BlockingPool(name: "deltas", threads: limits.threads, yields: !isUrgent)
            pools[isUrgent] = running
            return running
        }
        return DeltaResources(
            pool: pool, threads: limits.threads, space: cache.scratchSpace(for: subject),
            memory: limits.memory)
    }

    /// Opens a stored layer. The caller must have checked that its use is allowed.
    func open(_ digest: Digest) async throws -> BaseLayer? {
        let lease = store.lease(bases: [digest])
        // The checksums in a delta reveal a corrupt base.
        guard let object = try await store.deltaBase(digest),
            let sources = store.sources(of: object)
        else { return nil }
        return BaseLayer(digest, blob: sources.blob, uncompressed: sources.uncompressed, lease: lease)
    }

    func count(_ reason: WholeLayerReason, _ layer: LayerName) {
        metrics.whole.add(reason)
        wholeLayers.record(reason, for: layer)
        let isNotable = [.failed, .noSpace, .noMemory, .busy, .baseUnavailable, .unknownEncoder].contains(
            reason)
        logger.log(
            level: isNotable ? .notice : .debug,
            "\(layer) is transferred without a delta",
            metadata: ["reason": "\(reason.label)"])
    }

    /// Counts a delta that has been applied. One that saved next to nothing counts as a whole layer.
    /// - Parameter plainBytes: the bytes of the layer itself that were fetched meanwhile.
    func count(
        delta size: Int64, plainBytes: Int64 = 0, of layer: TargetLayer, isOpaque: Bool,
        isOfChunks: Bool = false
    ) {
        guard layer.isSaved(byDeltaOf: size) else {
            return count(isOpaque ? .unknownEncoder : .unrelated, layer.name)
        }
        let size = size + plainBytes
        guard layer.isSaved(byDeltaOf: size) else { return count(.fastLink, layer.name) }
        metrics.received.add()
        metrics.deltaBytes.add(Int(size))
        metrics.layerBytes.add(Int(layer.size))
        if isOfChunks {
            metrics.chunkExchanges.add()
            metrics.chunkBytes.add(Int(size))
        }
        logger.debug(
            "\(layer.name): \(isOfChunks ? "chunks" : "a delta") of \(size) bytes stood for \(layer.size)")
    }
}

extension WholeLayerReason {
    package init(_ error: any Error) {
        switch error {
        case let reason as WholeLayerReason: self = reason
        case DeltaError.noSpace, StoreError.noSpace: self = .noSpace
        case DeltaError.noMemory: self = .noMemory
        case DeltaError.noSaving: self = .unrelated
        case DeltaError.newerFormat: self = .sourceHasNoDeltas
        default: self = .failed
        }
    }
}
