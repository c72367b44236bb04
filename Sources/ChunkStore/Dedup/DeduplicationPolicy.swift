import Deflate
import Support

/// Decides how much space deduplicating a blob must save, depending on the other stored blobs.
struct DeduplicationPolicy: Sendable {
    enum Reason {
        /// The operator has asked for it with `StoreConfiguration.deduplicateAfter`, so a small saving is enough.
        case age
        /// Space is short. The saving must be worth a slow read.
        case space
    }

    let environment: StoreEnvironment
    let index: StoreIndex
    let blobReader: BlobReader
    let chunkIndexer: ChunkIndexer
    let thread: BlockingPool
    let reason: Reason
    /// Whether another whole blob may be deduplicated next, provided that it is not a sole copy.
    let isCandidate: @Sendable (BlobRow) -> Bool
    let pace: @Sendable (Int) -> Bool

    /// Deduplicating the first build of an image takes more space than before, so it must save at least this
    /// fraction of another build.
    private var enough: Double { reason == .age ? 0.3 : 0.5 }
    /// The fraction that a layer must save if it is not the first build.
    private var layerSaving: Double { reason == .age ? 1.0 / 8 : 1.0 / 3 }

    /// - Returns: the required saving as a fraction of the blob's size, or nil if the blob is known not to
    ///   qualify without reading it.
    func leastSaving(_ row: BlobRow) async throws -> DeduplicationThreshold? {
        guard try await chunkIndexer.isLayer(row) else {
            let shared = try await chunkIndexer.sharing(of: row)?.bytes ?? 0
            if reason == .age {
                return DeduplicationThreshold(
                    others: shared * 8 >= row.size ? 0 : 1.0 / 16, layers: layerSaving)
            }
            if shared * 2 < row.size, try await chunkIndexer.shareInPacks(row.digest) < enough { return nil }
            return DeduplicationThreshold(others: 0, layers: layerSaving)
        }
        let first = DeduplicationThreshold(others: 0, layers: -0.3)
        let next = DeduplicationThreshold(others: 0, layers: layerSaving)
        for relative in try await chunkIndexer.relatives(of: row.digest) where relative.share >= enough {
            let isNext = try await index.readers.read { connection in
                try connection.blob(relative.digest).map { try self.mayFollow($0, connection) } ?? false
            }
            if isNext { return first }
        }
        if try await chunkIndexer.shareInPacks(row.digest) >= 0.2 { return next }
        return try await thread.run {
            switch try self.otherBuild(of: row) {
            case nil: nil
            case .deduplicated?: next
            case .whole?: first
            }
        }
    }

    /// Whether a whole blob may be deduplicated next, and would then share this blob's chunks.
    private func mayFollow(_ row: BlobRow, _ connection: SQLiteConnection) throws -> Bool {
        try row.location == .file && isCandidate(row) && !connection.needsOwnFile(row, environment)
    }

    private enum OtherBuild {
        case deduplicated, whole
    }

    /// Looks for a layer that has most of this layer's files. A rebuilt executable shares almost no identical
    /// chunks with its predecessor, but most chunks are similar. Blocks.
    private func otherBuild(of row: BlobRow) throws -> OtherBuild? {
        guard let recipe = chunkIndexer.recipeHere(of: row.digest) else { return nil }
        let files = RecipeFile.of(recipe)
        let others = chunkIndexer.filesHere(named: files.map(\.name)).filter {
            $0.digest != row.digest && files.covered(by: $0.locations) * 2 >= recipe.openSize
        }
        let rows = try index.readers.readHere { connection in
            try others.compactMap { other in
                try connection.blob(other.digest).map { (row: $0, locations: other.locations) }
            }
        }
        if rows.contains(where: { $0.row.location == .recipe }) { return .deduplicated }
        let candidates = try index.readers.readHere { connection in
            try rows.filter { try mayFollow($0.row, connection) }
        }
        let nearest = candidates.max { files.fit($0.locations) < files.fit($1.locations) }
        guard let nearest else { return nil }
        do {
            let opened = chunkIndexer.recipeHere(of: nearest.row.digest)?.opened ?? []
            let similarity = try Likeness(
                of: row, recipe, to: nearest.row, opened, nearest.locations, blobReader, pace)
            return (similarity?.share ?? 0) >= enough ? .whole : nil
        } catch is ChunkingError {
            // The other layer changed on disk after it was indexed.
            return nil
        }
    }
}

/// Estimates, from a sample of chunks, the fraction of a layer that deltas against another build would save.
private struct Likeness {
    private static let sampled = 32

    let share: Double

    /// Blocks.
    /// - Parameters:
    ///   - recipe: the layer's recipe.
    ///   - opened: the other layer's inner streams.
    ///   - locations: the ranges of the other layer's files, by name.
    ///   - pace: receives the size of each read; returning false stops the estimate.
    /// - Returns: nil if either layer cannot be read.
    init?(
        of layer: BlobRow, _ recipe: Recipe, to other: BlobRow, _ opened: [ExpandedRange],
        _ locations: [Int64: Range<Int64>], _ blobReader: BlobReader, _ pace: (Int) -> Bool
    ) throws {
        guard let uncompressed = try blobReader.source(of: layer)?.unpacked(opening: recipe.opened),
            let previous = try blobReader.source(of: other)?.unpacked(opening: opened)
        else { return nil }
        var chunks: [(range: Range<Int64>, deltaBase: DeltaBaseRange)] = []
        for file in RecipeFile.of(recipe) {
            guard let old = locations[file.name] else { continue }
            var start = file.range.lowerBound
            for chunk in recipe.chunks[file.chunks] {
                let range = start..<start + Int64(chunk.length)
                start = range.upperBound
                chunks.append(
                    (
                        range,
                        DeltaBaseRange(at: range.lowerBound - file.range.lowerBound, chunk.length, in: old)
                    ))
            }
        }
        let covered = chunks.reduce(0) { $0 + Int64($1.range.count) }
        let deflate = DeflateBlock()
        var (standaloneSize, deltaSize, location) = (1, 0, Int64(0))
        for index in stride(from: 0, to: chunks.count, by: max(1, chunks.count / Self.sampled)) {
            let (range, deltaBase) = chunks[index]
            guard pace(Int(range.upperBound - location)) else { return nil }
            location = range.upperBound
            let bytes = try uncompressed.read(range)
            var delta = BinaryDelta()
            let made = delta.make(
                bytes, from: try previous.read(deltaBase.range)[...], at: deltaBase.location)
            let size = deflate.pack(bytes)?.count ?? bytes.count
            standaloneSize += size
            deltaSize += min(size, deflate.pack(made)?.count ?? size)
        }
        share =
            Double(covered) / Double(max(1, recipe.openSize))
            * (1 - Double(deltaSize) / Double(standaloneSize))
    }
}
