import Deflate

/// Splits a gzip-compressed tar archive at its file boundaries, if the gzip stream can be reproduced.
///
/// The archive is treated as a list of byte ranges, not of files: anything that is neither a regular header
/// nor part of a file is preserved unchanged.
package struct LayerChunker: Chunker {
    /// Smaller files are stored inline in the recipe.
    private static let smallestChunk: Int64 = 128
    /// Longer runs of blocks that are neither header nor file are chunked like a file.
    private static let longestGap: Int64 = 16 << 10
    /// Longer extended headers are also chunked like a file.
    private static let longestExtension: Int64 = 16 << 10

    private let byteLimit: Int
    private let hashes: Bool

    /// - Parameters:
    ///   - byteLimit: the most memory that the plan may take. Each file adds its header and padding.
    ///   - hashes: whether the plan gets the IDs of the chunks.
    package init(byteLimit: Int = .max, hashes: Bool = false) {
        self.byteLimit = byteLimit
        self.hashes = hashes
    }

    package func plan(_ source: some BlobSource, shouldStop: () -> Bool) throws -> ChunkPlan {
        let beginning = try source.read(0..<min(source.size, Int64(GzipHeader.longest)))
        guard let header = GzipHeader(beginning) else { throw ChunkingError.irreproducible(.damaged) }
        let uncompressed = GzipSource(source, header: Array(beginning.prefix(header.count)))
        let encoder = try RecompressionVerifier.encoder(
            of: source, from: header.count, uncompressed,
            among: StreamEncoder.candidates(extraFlags: header.extraFlags), shouldStop: shouldStop)
        var parts: LayerParts?
        do {
            parts = try walk(uncompressed, of: .max, packedSize: source.size, shouldStop)
        } catch ChunkingError.irreproducible(.damaged) {
            // Either the stream is corrupt, which `ends` reports, or the archive ends within a file.
        }
        let (uncompressedLength, packedEnd) = try uncompressed.ends { _ in !shouldStop() }
        let rest = source.size - packedEnd
        guard rest >= Int64(GzipHeader.trailerCount) else { throw ChunkingError.irreproducible(.damaged) }
        guard rest <= Int64(CompressionParameters.longestTrailer) else {
            throw ChunkingError.irreproducible(.members)
        }
        let all = try parts ?? walk(uncompressed, of: uncompressedLength, packedSize: source.size, shouldStop)
        var plan = all.builder.plan(.gzip, size: source.size)
        plan.ids = hashes ? all.ids : nil
        plan.layer = CompressionParameters(
            encoder: encoder, header: Array(beginning.prefix(header.count)),
            trailer: try source.read(packedEnd..<source.size), uncompressedLength: uncompressedLength,
            marks: [CompressedCheckpoint(mark: DeflateCheckpoint(), packed: Int64(header.count))],
            members: uncompressed.members,
            inner: all.inner.found)
        return plan
    }

    /// Splits the archive while it is decompressed.
    /// - Parameter size: the archive's length, or `.max` if it is not known yet. A truncated file then fails as
    ///   `damaged`.
    private func walk(
        _ uncompressed: GzipSource, of size: Int64, packedSize: Int64, _ shouldStop: () -> Bool
    ) throws -> LayerParts {
        var parts = LayerParts(of: uncompressed, size: packedSize, hashes: hashes)
        let block = Int64(TarHeader.blockLength)
        var position: Int64 = 0
        // The start of the current run of non-header blocks.
        var gap: Int64 = 0
        while true {
            guard parts.builder.byteCount <= byteLimit else { throw ChunkingError.exceedsMemory }
            let bytes = try uncompressed.readUp(to: position..<position + block)
            if bytes.isEmpty { break }
            let end = position + Int64(bytes.count)
            guard let header = TarHeader(bytes) else {
                position = end
                // Chunk the run while its bytes are still buffered.
                if position - gap >= 512 << 10 {
                    try parts.cut(gap..<position, shouldStop)
                    gap = position
                }
                continue
            }
            if shouldStop() { throw ChunkingError.stopped }
            try add(gap..<position, isShort: position - gap <= Self.longestGap, &parts, shouldStop)
            parts.builder.store(bytes)
            // The archive may be truncated.
            let length = min(header.dataLength, size - end)
            if header.isFile, length >= Self.smallestChunk {
                try parts.cutFile(end..<end + length, shouldStop)
            } else {
                try add(end..<end + length, isShort: length < Self.longestExtension, &parts, shouldStop)
            }
            let padded = (end + length + block - 1) / block * block
            let padding = try uncompressed.readUp(to: end + length..<padded)
            parts.builder.store(padding)
            position = end + length + Int64(padding.count)
            gap = position
        }
        try add(gap..<position, isShort: position - gap <= Self.longestGap, &parts, shouldStop)
        return parts
    }

    private func add(
        _ range: Range<Int64>, isShort: Bool, _ parts: inout LayerParts, _ shouldStop: () -> Bool
    ) throws {
        if isShort { try parts.store(range) } else { try parts.cut(range, shouldStop) }
    }
}

/// Collects a layer's parts in order, turning ranges of its uncompressed bytes into chunks of its expanded
/// bytes.
private struct LayerParts {
    private typealias Chunks = (cuts: [Range<Int64>], ids: [ChunkID])

    /// The longest gap between two inner streams that is stored inline; longer gaps are chunked.
    private static let longestGap = 127

    private let uncompressed: GzipSource
    private let hashes: Bool
    var builder = ChunkPlanBuilder()
    /// The IDs of the builder's cuts, if `hashes` is set.
    private(set) var ids: [ChunkID] = []
    private(set) var inner: InnerStreams

    /// - Parameter size: the layer's compressed size.
    init(of uncompressed: GzipSource, size: Int64, hashes: Bool) {
        self.uncompressed = uncompressed
        self.hashes = hashes
        inner = InnerStreams(in: uncompressed, of: size)
    }

    mutating func store(_ range: Range<Int64>) throws {
        if !range.isEmpty { builder.store(try uncompressed.read(range)) }
    }

    mutating func cut(_ range: Range<Int64>, _ shouldStop: () -> Bool) throws {
        add(try chunks(of: uncompressed, in: range, shouldStop), shiftedBy: inner.shift)
    }

    private func chunks(
        of source: GzipSource, in range: Range<Int64>, _ shouldStop: () -> Bool,
        upTo stop: (UnsafeRawBufferPointer) -> Int? = { _ in nil }
    ) throws -> Chunks {
        var found: [ChunkID] = []
        let cuts = try ContentChunker().cuts(
            source, in: range, shouldStop, upTo: stop, visit: { if hashes { found.append(ChunkID(of: $0)) } })
        return (cuts, found)
    }

    private mutating func add(_ chunks: Chunks, shiftedBy shift: Int64) {
        builder.cut(chunks.cuts, shiftedBy: shift)
        ids += chunks.ids
    }

    /// Chunks a file, expanding its inner streams.
    mutating func cutFile(_ file: Range<Int64>, _ shouldStop: () -> Bool) throws {
        let beginning = try uncompressed.read(file.lowerBound..<min(file.lowerBound + 8, file.upperBound))
        var position = file.lowerBound
        while position < file.upperBound {
            guard let header = inner.header(inFileBeginningWith: beginning) else {
                return try cut(position..<file.upperBound, shouldStop)
            }
            let found = try chunks(
                of: uncompressed, in: position..<file.upperBound, shouldStop, upTo: header.firstStream)
            let end = found.cuts.last?.upperBound ?? file.upperBound
            if end - position <= Self.longestGap {
                try store(position..<end)
            } else {
                add(found, shiftedBy: inner.shift)
            }
            position = end
            guard position < file.upperBound,
                let open = try inner.open(at: position, before: file.upperBound, shouldStop: shouldStop),
                let stream = inner.found.last?.location
            else { continue }
            add(
                try chunks(of: open, in: 0..<Int64(stream.expanded.count), shouldStop),
                shiftedBy: stream.expanded.lowerBound)
            position = stream.packed.upperBound
        }
    }
}
