import ChunkStore
import Deflate
import Gossip
import PeerExchange
import Support

/// Rebuilds a compressed layer from the files of other cached layers, and fetches only the missing files from
/// a peer in another zone (docs/cluster.md).
///
/// Each rebuilt piece is verified against the signed piece list before it is written. If anything fails, or
/// if rebuilding would be slower than downloading the layer, the rest is fetched as ordinary pieces.
struct LayerDelta: BodyDelta {
    private static let smallest: Int64 = 1 << 20
    /// The fraction of the layer that must be cached or have a delta base. Below this, fetching pieces is
    /// faster.
    private static let share = 0.3
    /// A layer that expands to more than this multiple of its size is not rebuilt.
    private static let mostGrowth: Int64 = 128
    /// The number of bytes after which the recompression rate is compared with the download rate.
    private static let trial = 2 << 20
    /// The time in which the peer must send the recipe, as a fraction of the time to download the whole
    /// layer.
    private static let shareOfTime = 0.15
    /// The rate, in bytes per second, above which downloading a layer is faster than rebuilding it.
    private static let fastest: Double = 6_000_000

    private let ask: ContentRequest
    private let transfer: PeerTransfer
    private let digest: Digest
    private let node: NodeID
    /// The peer's transfer rate in bytes per second.
    private let rate: Double
    private let network: PeerNetwork
    private let store: ChunkStore

    /// - Returns: nil if the blob is not a layer, is small, or can be downloaded quickly.
    init?(
        _ request: ContentRequest, _ transfer: PeerTransfer, at node: NodeID, _ network: PeerNetwork,
        _ store: ChunkStore, _ names: SharedNames
    ) {
        guard case .blob = request.subject, request.under.map({ names.kind(of: $0) == .link }) ?? true,
            transfer.size >= Self.smallest, let digest = transfer.metadata.digest,
            let rate = network.rate(ofFar: node), rate < Self.fastest
        else { return nil }
        self.rate = rate
        (self.ask, self.transfer, self.digest, self.node) = (request, transfer, digest, node)
        (self.network, self.store) = (network, store)
    }

    func fill(_ ingest: Ingest) async throws {
        do { try await bring(ingest) } catch {
            network.noteWhole(ask, from: node, because: error)
            throw error
        }
    }

    private func bring(_ ingest: Ingest) async throws {
        let timeout: Double = rate > 0 ? Double(transfer.size) / rate * Self.shareOfTime : 0
        guard
            let recipe = await network.recipe(
                of: digest, size: transfer.size, ask, at: node,
                silence: rate > 0 ? .seconds(min(max(timeout, 2), 20)) : nil),
            let compression = recipe.compression, recipe.openSize / Self.mostGrowth <= transfer.size
        else { throw WholeLayer.noRecipe }
        let ids = recipe.chunks.compactMap { chunk -> ChunkID? in
            if case .id(let id) = chunk.name { id } else { nil }
        }
        let cached = try await store.localChunks(ids)
        let here = zip(ids, recipe.chunks).reduce(0) { $0 + (cached.contains($1.0) ? $1.1.length : 0) }
        let least = Int64(Double(recipe.openSize) * Self.share)
        let previous = try await store.baseLayerFiles(of: recipe, missing: cached)
        guard ids.count == recipe.chunks.count, Int64(here) + (previous?.covered ?? 0) >= least,
            let pieces = await transfer.completeList()
        else { throw WholeLayer.littleHeld }
        let source = LayerChunks(
            digest, ask, at: node, network,
            lengths: Dictionary(zip(ids, recipe.chunks.map(\.length))) { one, _ in one })
        let isNeeded = Int64(here) < least
        if let previous, try await !source.use(previous, from: store, isNeeded: isNeeded), isNeeded {
            throw WholeLayer.littleHeld
        }
        let missing = MissingChunks(recipe, isCached: cached.contains) { [source] ids in
            try await source.bytes(ids)
        }
        defer { missing.cancel() }
        let writer = PieceWriter(
            size: transfer.size, pieces: pieces, output: { try await ingest.write($0, at: $1) })
        try await make(recipe, compression, cached, missing, writer)
    }

    /// Recompresses the layer while its uncompressed bytes are being assembled.
    private func make(
        _ recipe: Recipe, _ compression: CompressionParameters, _ cached: LocalChunks,
        _ missing: MissingChunks,
        _ writer: PieceWriter
    ) async throws {
        let layout = try RecipeLayout(
            chunks: recipe.chunks, entries: recipe.entries, segments: recipe.segments)
        let (recompressor, inner) = (
            LayerRecompressor(compression),
            compression.inner.isEmpty ? nil : InnerStreamRecompressor(compression)
        )
        try await writer.write(compression.header)
        var parts = layout.parts.makeIterator()
        var (made, spent) = (0, Duration.zero)
        var runs: [Task<RecompressedRun?, any Error>] = []
        defer { for run in runs { run.cancel() } }
        while !recompressor.isDone || !runs.isEmpty {
            // If runs depend on each other, `isDone` is known only after the last one has been compressed.
            while runs.count < recompressor.width, !recompressor.isDone {
                guard try await add(to: recompressor, inner, &parts, recipe, layout, cached, missing) else {
                    throw WholeLayer.noRecipe
                }
                let run = recompressor.begin()
                runs.append(Task { [store] in try await store.make(run) })
            }
            try Task.checkCancellation()
            let start = ContinuousClock.now
            guard let next = try await runs.removeFirst().value,
                let run = try await store.make({ recompressor.bytes(of: next) })
            else {
                throw PeerFailure.malformed(
                    "the layer cannot be rebuilt from chunks: recompression does not give the original bytes")
            }
            made += run.count
            spent += ContinuousClock.now - start
            // The machine is busy, so downloading the layer is faster.
            if made > Self.trial, Double(made) < rate * (spent / .seconds(1)) { throw WholeLayer.slow }
            try await writer.write(run)
        }
        try await writer.write(compression.trailer)
        try await writer.finish()
    }

    /// Adds the uncompressed bytes that the next run needs.
    /// - Returns: false if the recipe does not identify them.
    private func add(
        to recompressor: LayerRecompressor, _ inner: InnerStreamRecompressor?,
        _ parts: inout IndexingIterator<[RecipeLayout.Part]>,
        _ recipe: Recipe,
        _ layout: RecipeLayout, _ cached: LocalChunks, _ missing: MissingChunks
    ) async throws -> Bool {
        while !recompressor.needed.isEmpty, let part = parts.next() {
            var bytes: [UInt8]?
            if case .chunk(let number) = part {
                guard case .id(let id) = recipe.chunks[number].name else { return false }
                bytes = await cached.bytes(id)
                if bytes == nil { bytes = try await missing.bytes(id) }
                guard bytes?.count == recipe.chunks[number].length else {
                    throw PeerFailure.malformed(
                        "a chunk in the delta transfer has a different length than the peer announced")
                }
            } else {
                bytes = recipe.bytes(of: part, layout)
            }
            if let inner, let open = bytes { bytes = try await store.make { inner.add(open) } }
            guard let bytes else {
                throw PeerFailure.malformed(
                    "the layer cannot be rebuilt from chunks: recompression of a zlib stream inside it "
                        + "does not give the original bytes")
            }
            recompressor.add(bytes)
        }
        return true
    }
}

/// The reason why a layer, or the rest of it, is downloaded instead of rebuilt.
private enum WholeLayer: String, Error, CustomStringConvertible {
    case noRecipe = "the peer did not send a usable list of the layer's chunks in time"
    case littleHeld = "the layer shares too little data with cached content"
    case slow = "rebuilding the layer from chunks would be slower than downloading it"

    var description: String { rawValue }
}
