import Deflate
import Support

/// Describes how to split a blob: a recipe whose chunks are still byte ranges of the blob.
package struct ChunkPlan: Sendable {
    package var format: BlobFormat
    package var size: Int64
    /// The chunks in the blob's order, each of at most `Recipe.maximumChunkLength` bytes.
    package var cuts: [Range<Int64>]
    package var entries: [ZipEntryHeader]
    package var segments: [Recipe.Segment]
    /// Set for a compressed blob, whose cuts are ranges of its expanded bytes.
    var layer: CompressionParameters?
    /// The ID of each cut of a layer, if the chunker was asked to compute them.
    var ids: [ChunkID]?
    /// The approximate memory that the plan and its recipe take, in bytes.
    var byteCount = 0

    /// Returns the bytes that the ranges in `cuts` refer to.
    func content(of source: some BlobSource) -> any BlobSource {
        guard let layer else { return source }
        let uncompressed = GzipSource(source, header: layer.header)
        return layer.inner.isEmpty
            ? uncompressed : ExpandedSource(uncompressed, opening: layer.inner.map(\.location))
    }

    /// Returns the ID of each cut. It reads the content unless the plan has them.
    /// - Throws: `ChunkingError.stopped`, or errors from `source`.
    func chunkIDs(in source: some BlobSource, shouldStop: () -> Bool = { false }) throws -> [ChunkID] {
        if let ids { return ids }
        let content = content(of: source)
        return try cuts.map { cut in
            if shouldStop() { throw ChunkingError.stopped }
            return ChunkID(of: try content.read(cut))
        }
    }

    /// Builds the recipe from a name for each cut.
    ///
    /// - Precondition: there is one name per cut.
    /// - Parameter marks: the checkpoints from which a layer's compression can resume, if known.
    package func recipe(
        blob: Digest, names: [ChunkName], marks: [CompressedCheckpoint] = []
    ) throws(RecipeError) -> Recipe {
        precondition(names.count == cuts.count, "one name for each cut")
        let chunks = zip(names, cuts).map { ChunkReference(name: $0, length: $1.count) }
        var compression = layer
        if !marks.isEmpty { compression?.marks = marks }
        return try Recipe(
            blob: blob, size: size, chunks: chunks, entries: entries, segments: segments,
            compression: compression)
    }
}

/// Splits blobs of one format into chunks.
package protocol Chunker: Sendable {
    /// - Parameter shouldStop: polled between reads; true aborts with `ChunkingError.stopped`.
    /// - Throws: `ChunkingError`, or errors from `source`.
    func plan(_ source: some BlobSource, shouldStop: () -> Bool) throws -> ChunkPlan
}

/// Selects the chunker for a blob's format.
package enum Chunkers {
    /// Returns the chunker for `format`, or nil if chunking that format finds no duplicates.
    package static func chunker(for format: BlobFormat, byteLimit: Int = .max, hashes: Bool = false) -> (
        any Chunker
    )? {
        switch format {
        case .zip: ZipChunker()
        case .gzip: LayerChunker(byteLimit: byteLimit, hashes: hashes)
        case .uncompressed: ContentChunker()
        case .compressed: nil
        }
    }

    /// Detects the blob's format and plans its chunks.
    ///
    /// - Parameters:
    ///   - byteLimit: the most memory that the plan may take. It grows with the blob's files and chunks.
    ///   - hashes: whether to compute the IDs of a layer's chunks too, which saves decompressing it again.
    /// - Throws: `ChunkingError`, or errors from `source`.
    package static func plan(
        _ source: some BlobSource, byteLimit: Int = .max, hashes: Bool = false,
        shouldStop: () -> Bool = { false }
    ) throws -> ChunkPlan {
        let head = try source.read(0..<min(source.size, Int64(BlobFormat.probeLength)))
        if head.starts(with: BlobFormat.zstdMagic) { throw ChunkingError.irreproducible(.zstd) }
        let format = BlobFormat(head: head)
        guard let chunker = chunker(for: format, byteLimit: byteLimit, hashes: hashes) else {
            throw ChunkingError.notWorthwhile(format)
        }
        let plan = try chunker.plan(source, shouldStop: shouldStop)
        guard plan.byteCount <= byteLimit else { throw ChunkingError.exceedsMemory }
        return plan
    }
}

extension ChunkingError {
    static let exceedsMemory = ChunkingError.odd("it has too many files or chunks for this node's memory")
}

/// Builds a plan front to back.
struct ChunkPlanBuilder {
    /// The approximate memory of a chunk or a zip entry, with its name.
    private static let elementSize = 256

    private(set) var cuts: [Range<Int64>] = []
    private(set) var entries: [ZipEntryHeader] = []
    private(set) var segments: [Recipe.Segment] = []
    private var storedCount = 0

    var byteCount: Int { storedCount + Self.elementSize * (cuts.count + entries.count) }

    mutating func store(_ bytes: [UInt8]) {
        guard !bytes.isEmpty else { return }
        storedCount += bytes.count
        guard case .stored(var stored)? = segments.last else { return segments.append(.stored(bytes)) }
        // Remove the segment first so that its array grows in place: layers have runs of thousands of
        // headers.
        segments.removeLast()
        stored += bytes
        segments.append(.stored(stored))
    }

    mutating func cut(_ ranges: [Range<Int64>], shiftedBy shift: Int64 = 0) {
        guard !ranges.isEmpty else { return }
        cuts.append(contentsOf: ranges.lazy.map { $0.lowerBound + shift..<$0.upperBound + shift })
        if case .chunks(let before)? = segments.last {
            segments[segments.count - 1] = .chunks(count: before + ranges.count)
        } else {
            segments.append(.chunks(count: ranges.count))
        }
    }

    mutating func entry(_ entry: ZipEntryHeader, cuts ranges: [Range<Int64>]) {
        cuts.append(contentsOf: ranges)
        entries.append(entry)
        if case .zipEntries(let before)? = segments.last {
            segments[segments.count - 1] = .zipEntries(count: before + 1)
        } else {
            segments.append(.zipEntries(count: 1))
        }
    }

    mutating func directory() { segments.append(.zipDirectory) }

    func plan(_ format: BlobFormat, size: Int64) -> ChunkPlan {
        ChunkPlan(
            format: format, size: size, cuts: cuts, entries: entries, segments: segments, byteCount: byteCount
        )
    }
}
