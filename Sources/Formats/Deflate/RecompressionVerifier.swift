/// Recompresses a stream from its uncompressed bytes and compares the result with the original.
package enum RecompressionVerifier {
    /// The length of the prefix that is used to identify the encoder.
    private static let beginning: Int64 = 2 << 20

    /// Returns the encoder that reproduces the first MiBs of a stream.
    /// - Parameter start: The offset of the stream in the blob.
    /// - Throws: `ChunkingError.irreproducible` if no candidate matches, or `ChunkingError.stopped`.
    package static func encoder(
        of blob: some BlobSource, from start: Int, _ uncompressed: GzipSource,
        among candidates: [StreamEncoder],
        shouldStop: () -> Bool
    ) throws -> StreamEncoder {
        let bytes = try uncompressed.readUp(to: 0..<LayerRecompressor.longestRun)
        let isWhole = bytes.count < Int(LayerRecompressor.longestRun)
        let members = uncompressed.members
        // Incompressible data grows slightly.
        let most = bytes.count + 4096 + members.count * (start + 32)
        let packed = try blob.read(0..<min(blob.size, Int64(start + most)))
        let found = try candidates.first { candidate in
            try bytes.withUnsafeBufferPointer { bytes in
                let window = InputWindow(bytes: bytes, start: 0, total: isWhole ? Int64(bytes.count) : .max)
                let compression = CompressionParameters(
                    encoder: candidate, header: Array(packed.prefix(start)), trailer: [],
                    uncompressedLength: window.total, members: members)
                let encoder = compression.exactEncoder(isFirst: true)
                var (mark, offset) = (DeflateCheckpoint(), start)
                // The first block almost always decides.
                while mark.uncompressed < beginning {
                    if shouldStop() { throw ChunkingError.stopped }
                    guard let run = encoder.encode(window, from: &mark, to: mark.uncompressed + 1) else {
                        return offset > start
                    }
                    guard packed.dropFirst(offset).starts(with: run.bytes) else { return false }
                    offset += run.bytes.count
                    if run.isLast { return true }
                }
                return true
            }
        }
        guard let found else { throw ChunkingError.irreproducible(.encoder) }
        return found
    }

    /// Recompresses and verifies the whole stream, and returns its checkpoints.
    /// - Parameter pace: Receives the number of bytes compressed in each step. Returning false stops the
    ///   work.
    /// - Throws: `ChunkingError`.
    package static func marks(
        of blob: some BlobSource, _ compression: CompressionParameters, _ uncompressed: some BlobSource,
        pace: (Int) -> Bool
    ) throws -> [CompressedCheckpoint] {
        let recompressor = LayerRecompressor(compression)
        var marks: [CompressedCheckpoint] = []
        var offset = Int64(compression.header.count)
        while !recompressor.isDone {
            let before = recompressor.mark
            marks.append(CompressedCheckpoint(mark: before, packed: offset))
            if !recompressor.needed.isEmpty { recompressor.add(try uncompressed.read(recompressor.needed)) }
            guard let run = recompressor.next(), offset + Int64(run.count) <= blob.size,
                try blob.read(offset..<offset + Int64(run.count)) == run
            else { throw ChunkingError.irreproducible(.encoder) }
            offset += Int64(run.count)
            guard pace(Int(recompressor.mark.uncompressed - before.uncompressed)) else {
                throw ChunkingError.stopped
            }
        }
        guard offset + Int64(compression.trailer.count) == blob.size else {
            throw ChunkingError.irreproducible(.encoder)
        }
        return marks
    }
}
