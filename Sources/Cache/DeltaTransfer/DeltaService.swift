import Bandwidth
import ChunkStore
import GoModule
import LayerDelta
import Logging
import OCI
import PeerExchange
import PullThrough
import Support
import Upstream

/// A node's layer deltas: it computes, caches, sends, receives and applies them (docs/bandwidth.md).
package final class DeltaService: LayerDeltas {
    package let sender: DeltaSender
    let context: DeltaContext
    private let chunkBases: ChunkBases
    /// The pushed images whose deltas are being computed.
    let releases = SingleFlight<LayerName, Void>()
    let precomputing = AsyncSemaphore(1)
    /// The files that have arrived in a pack, and are being stored.
    let bypassed = Watched<Set<ReferenceName>>([])

    /// - Parameter directory: the cache, which is created when it is first needed.
    /// - Parameter meter: the one that measures the downloads.
    package init(
        directory: String, settings: DeltaSettings, limits: DeltaLimits, store: ChunkStore,
        peers: (any PeerClient)?,
        metrics: DeltaMetrics, logger: Logger, bandwidth: BandwidthLimiter? = nil,
        meter: SourceMeter = SourceMeter(), clock: any MonotonicClock = ContinuousClock()
    ) {
        context = DeltaContext(
            directory: directory, settings: settings, limits: limits, store: store, peers: peers,
            metrics: metrics, logger: logger, bandwidth: bandwidth, meter: meter, clock: clock)
        sender = DeltaSender(context)
        chunkBases = ChunkBases(context, chooser: sender.chooser)
        store.setSlowLink { [weak context] in context?.hasSlowLink ?? false }
    }

    /// Records that another node has this one as its parent.
    package func noteChild() { context.noteSlowLink() }

    package func configure(_ settings: DeltaSettings) { context.settings.withLock { $0 = settings } }

    /// Removes expired deltas and informs the neighbors, until the task is canceled.
    package func maintain() async {
        async let announcements: Void = context.announceParent()
        await PeriodicTask.run(every: .seconds(600), clock: context.clock) { await context.cache.trim() }
        // Otherwise they would delay the node's shutdown.
        sender.endHolds()
        sender.chunks.clear()
        await announcements
    }

    /// Removes all deltas that are not in use.
    package func clear() async {
        sender.chunks.clear()
        await context.cache.trim(all: true)
    }

    package func transfer(for request: FetchRequest, demand: Watched<DownloadDemand>) -> (any LayerTransfer)?
    {
        guard !bypassed.value.contains(request.name) else { return nil }
        // A replica is fetched under a temporary name.
        if let zip = ModuleFile(zip: request.peers?.ask.under ?? request.name) {
            return sender.isEnabled ? ZipFetch(zip, request, demand: demand, context, chunkBases) : nil
        }
        guard let digest = request.expected, let repository = RepositoryKey(request.name.text)?.value else {
            return nil
        }
        let first = request.sources.first.map { LayerSource($0.member) }
        let name = LayerName(repository, digest)
        return LayerFetch(
            name, size: request.size, isPublic: request.access == .public, firstSource: first, demand: demand,
            context, chunkBases)
    }

    /// Answers a cluster member.
    package func answer(_ request: [UInt8], from peer: PeerIdentity, content: any LocalContent) async
        -> PeerReply
    {
        await PeerDeltaServer(
            sender: sender, bases: chunkBases, context: context, content: content, peer: peer
        ).answer(
            request)
    }
}
