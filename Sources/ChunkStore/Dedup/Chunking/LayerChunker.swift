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

    /// - Parameter byteLimit: the most memory that the plan may take. Each file adds its header and padding.
    package init(byteLimit: Int = .max) { self.byteLimit = byteLimit }

    package func plan(_ source: some BlobSource, shouldStop: () -> Bool) throws -> ChunkPlan {
        let beginning = try source.read(0..<min(source.size, Int64(GzipHeader.longest)))
        guard let header = GzipHeader(beginning) else { throw ChunkingError.irreproducible(.damaged) }
        let uncompressed = GzipSource(source, header: Array(beginning.prefix(header.count)))
        let encoder = try RecompressionVerifier.encoder(
            of: source, from: header.count, uncompressed,
            among: StreamEncoder.candidates(extraFlags: header.extraFlags), shouldStop: shouldStop)
        let (uncompressedLength, packedEnd) = try uncompressed.ends { _ in !shouldStop() }
        let rest = source.size - packedEnd
        guard rest >= Int64(GzipHeader.trailerCount) else { throw ChunkingError.irreproducible(.damaged) }
        guard rest <= Int64(CompressionParameters.longestTrailer) else {
            throw ChunkingError.irreproducible(.members)
        }
        var parts = LayerParts(of: uncompressed, size: source.size)
        try walk(uncompressed, of: uncompressedLength, into: &parts, shouldStop)
        var plan = parts.builder.plan(.gzip, size: source.size)
        plan.layer = CompressionParameters(
            encoder: encoder, header: Array(beginning.prefix(header.count)),
            trailer: try source.read(packedEnd..<source.size), uncompressedLength: uncompressedLength,
            marks: [CompressedCheckpoint(mark: DeflateCheckpoint(), packed: Int64(header.count))],
            members: uncompressed.members,
            inner: parts.inner.found)
        return plan
    }

    private func walk(
        _ uncompressed: GzipSource, of size: Int64, into parts: inout LayerParts, _ shouldStop: () -> Bool
    ) throws {
        let block = Int64(TarHeader.blockLength)
        var position: Int64 = 0
        // The start of the current run of non-header blocks.
        var gap: Int64 = 0
        while position < size {
            guard parts.builder.byteCount <= byteLimit else { throw ChunkingError.exceedsMemory }
            let end = min(position + block, size)
            let bytes = try uncompressed.read(position..<end)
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
            position = min((end + length + block - 1) / block * block, size)
            parts.builder.store(try uncompressed.read(end + length..<position))
            gap = position
        }
        try add(gap..<size, isShort: size - gap <= Self.longestGap, &parts, shouldStop)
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
    /// The longest gap between two inner streams that is stored inline; longer gaps are chunked.
    private static let longestGap = 127

    private let uncompressed: GzipSource
    var builder = ChunkPlanBuilder()
    private(set) var inner: InnerStreams

    /// - Parameter size: the layer's compressed size.
    init(of uncompressed: GzipSource, size: Int64) {
        self.uncompressed = uncompressed
        inner = InnerStreams(in: uncompressed, of: size)
    }

    mutating func store(_ range: Range<Int64>) throws {
        if !range.isEmpty { builder.store(try uncompressed.read(range)) }
    }

    mutating func cut(_ range: Range<Int64>, _ shouldStop: () -> Bool) throws {
        builder.cut(try ContentChunker().cuts(uncompressed, in: range, shouldStop), shiftedBy: inner.shift)
    }

    /// Chunks a file, expanding its inner streams.
    mutating func cutFile(_ file: Range<Int64>, _ shouldStop: () -> Bool) throws {
        let beginning = try uncompressed.read(file.lowerBound..<min(file.lowerBound + 8, file.upperBound))
        var position = file.lowerBound
        while position < file.upperBound {
            guard let header = inner.header(inFileBeginningWith: beginning) else {
                return try cut(position..<file.upperBound, shouldStop)
            }
            let cuts = try ContentChunker().cuts(
                uncompressed, in: position..<file.upperBound, shouldStop, upTo: header.firstStream)
            let end = cuts.last?.upperBound ?? file.upperBound
            if end - position <= Self.longestGap {
                try store(position..<end)
            } else {
                builder.cut(cuts, shiftedBy: inner.shift)
            }
            position = end
            guard position < file.upperBound,
                let open = try inner.open(at: position, before: file.upperBound, shouldStop: shouldStop),
                let stream = inner.found.last?.location
            else { continue }
            builder.cut(
                try ContentChunker().cuts(open, in: 0..<Int64(stream.expanded.count), shouldStop),
                shiftedBy: stream.expanded.lowerBound)
            position = stream.packed.upperBound
        }
    }
}
