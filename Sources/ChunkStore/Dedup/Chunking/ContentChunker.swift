import Deflate

/// Splits uncompressed data with content-defined chunking (`FastCDC`, 8/32/128 KiB).
package struct ContentChunker: Chunker {
    private let fastCDC: FastCDC
    /// Bytes read at a time.
    private let window: Int64 = 1 << 20

    package init(_ fastCDC: FastCDC = FastCDC()) { self.fastCDC = fastCDC }

    package func plan(_ source: some BlobSource, shouldStop: () -> Bool) throws -> ChunkPlan {
        guard source.size > 0 else { throw ChunkingError.notWorthwhile(.uncompressed) }
        var builder = ChunkPlanBuilder()
        builder.cut(try cuts(source, in: 0..<source.size, shouldStop))
        return builder.plan(.uncompressed, size: source.size)
    }

    /// Returns chunks that cover `range` without gaps.
    /// - Parameters:
    ///   - stop: returns the offset in a buffer at which to end early, which must not be before the buffer's first
    ///     byte. It sees every `CompressionHeader` in one piece.
    ///   - visit: receives the bytes of each chunk.
    func cuts(
        _ source: some BlobSource, in range: Range<Int64>, _ shouldStop: () -> Bool,
        upTo stop: (UnsafeRawBufferPointer) -> Int? = { _ in nil },
        visit: (UnsafeRawBufferPointer) -> Void = { _ in }
    ) throws -> [Range<Int64>] {
        var cuts: [Range<Int64>] = []
        var (start, end) = (range.lowerBound, range.upperBound)
        while start < end {
            if shouldStop() { throw ChunkingError.stopped }
            let bytes = try source.read(start..<min(start + window, end))
            bytes.withUnsafeBytes { buffer in
                let length = stop(buffer)
                if let length { end = start + Int64(length) }
                let buffer = UnsafeRawBufferPointer(rebasing: buffer[..<(length ?? buffer.count)])
                let isLast = start + Int64(buffer.count) == end
                let least = fastCDC.maximum + CompressionHeader.longest
                var at = 0
                while at < buffer.count, isLast || buffer.count - at >= least {
                    let length = fastCDC.cut(UnsafeRawBufferPointer(rebasing: buffer[at...]))
                    let first = start + Int64(at)
                    cuts.append(first..<first + Int64(length))
                    visit(UnsafeRawBufferPointer(rebasing: buffer[at..<at + length]))
                    at += length
                }
                start += Int64(at)
            }
        }
        return cuts
    }
}
