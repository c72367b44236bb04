import ChunkStore
import PeerExchange
import Support
import Upstream

/// Fetches container layers and module zips as deltas (docs/bandwidth.md).
package protocol LayerDeltas: Sendable {
    /// Returns nil if the request is for neither a blob of a repository nor a module zip.
    func transfer(for request: FetchRequest, demand: Watched<DownloadDemand>) -> (any LayerTransfer)?
}

/// Who waits for a download.
package enum DownloadDemand: Sendable {
    /// Only prefetches, which have no timeout.
    case background
    /// A peer has read from the download. It times out without bytes, and may have a client of its own.
    case peer
    case client
}

/// The part that deltas play in one download.
package protocol LayerTransfer: Sendable {
    /// Whether a delta supplies the bytes, or is about to.
    var isRebuilding: Bool { get }
    /// Whether much less than the body is likely to cross the link.
    var savesBytes: Bool { get }

    /// Set once the body has been rebuilt.
    var reduction: SourceMeter.Reduction? { get }

    /// How long a node may wait for its first byte on purpose. The peers in its zone wait at least as long for it.
    var firstByteTimeout: Duration { get }

    /// Whether to wait until a verified download is committed, because it may be a base.
    func waitsForCommit(of name: ReferenceName, size: Int64) -> Bool

    /// Names the bytes that have arrived so far, whose chunks need not be fetched again.
    func note(partial: Ingest?)

    /// Requests the rest of the body from a parent or an upstream, as a delta where that is possible.
    /// - Parameters:
    ///   - gapEnd: where the response ends if no delta is used.
    ///   - validator: see `BodySource.open`.
    func open(_ source: any BodySource, from offset: Int64, gapEnd: Int64?, validator: String?)
        async throws(UpstreamFailure) -> SourceAnswer

    /// Returns whether it can be worth asking peers for a delta. It sends nothing.
    func mayRebuild(from peers: OfferingPeers) -> Bool

    /// Looks for bases, and asks the peers for a delta or missing chunks. Returns nil if there are none.
    /// - Throws: if no sender could be reached.
    func negotiate(with peers: OfferingPeers, having ingest: Ingest) async throws(UpstreamFailure)
        -> (any DeltaSupply)?

    /// Stops all work.
    func end() async
}

extension LayerTransfer {
    package var firstByteTimeout: Duration { .zero }

    package func waitsForCommit(of name: ReferenceName, size: Int64) -> Bool { false }
}

/// Rebuilds a body from a delta or from missing chunks. `run` also returns when the delta turns out to be useless.
package protocol DeltaSupply: ByteSupply {
    var status: DeltaProgress { get async }

    func handle(_ command: DeltaCommand) async

    /// Ends this use of the delta. An interrupted one can be continued by the next.
    func close(_ ending: Reception.Ending, isComplete: Bool) async
}

/// The reason why a layer crossed the WAN whole.
public enum WholeLayerReason: Int, MetricLabel, Error {
    case small
    case noBase
    /// The source is not a node, is of an earlier release, or has deltas turned off.
    case sourceHasNoDeltas
    /// The sender has none of the bases, and cannot fetch one.
    case baseUnavailable
    case unknownEncoder
    case unrelated
    case fastLink
    /// Most of the layer had arrived before.
    case resumed
    case noSpace
    case busy
    case failed
    case disabled
    case noMemory
}

public final class DeltaMetrics: MetricGroup {
    public let received = Counter(
        "edgenode_layer_deltas_total", "Layers that were fetched or pushed as deltas.")
    public let deltaBytes = Counter(
        "edgenode_layer_delta_bytes_total", "Bytes of the layer deltas that were fetched or pushed.")
    public let layerBytes = Counter(
        "edgenode_layer_delta_layer_bytes_total",
        "Full size in bytes of the layers that were fetched or pushed as deltas.")
    public let whole = LabeledCounter<WholeLayerReason>(
        "edgenode_layers_whole_total",
        "Layers that were fetched from outside the zone, or pushed, without a delta.",
        label: "reason")
    public let computed = Counter("edgenode_layer_deltas_computed_total", "Deltas that this node computed.")
    public let chunkExchanges = Counter(
        "edgenode_chunk_exchanges_total",
        "Layers that were rebuilt from the chunks that this node lacked. They also count as deltas.")
    public let chunkBytes = Counter(
        "edgenode_chunk_exchange_bytes_total", "Bytes that this node's completed chunk exchanges transferred."
    )
    public let sentChunkBytes = Counter(
        "edgenode_chunk_exchange_sent_bytes_total", "Bytes of chunks and their lists that this node sent.")

    public init() {}
}
