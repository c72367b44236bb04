import Deflate
import Support

/// Reproduces ranges of a compressed stream on demand by recompressing the data between the surrounding
/// checkpoints.
final class RecompressingReader: Sendable {
    private let compression: CompressionParameters
    /// The size of the stream, including its header and trailer.
    private let size: Int64
    private let blob: Digest
    /// Reads the uncompressed input. Blocks.
    private let uncompressed: @Sendable (Range<Int64>) throws -> [UInt8]
    private let made: RecompressedRunCache
    /// The runs being recompressed, by checkpoint index.
    private let making = Monitor<Set<Int>>([])
    /// The number of runs prefetched during sequential reads.
    private static let ahead = 2

    init(
        _ compression: CompressionParameters, size: Int64, of blob: Digest, _ made: RecompressedRunCache,
        uncompressed: @escaping @Sendable (Range<Int64>) throws -> [UInt8]
    ) {
        (self.compression, self.size, self.blob) = (compression, size, blob)
        (self.made, self.uncompressed) = (made, uncompressed)
    }

    /// - Parameter helpers: the pool that prefetches the next runs, if a client is waiting for them.
    /// - Throws: `RecipeMismatch`, or errors from reading the uncompressed bytes.
    func read(_ range: Range<Int64>, ahead helpers: BlockingPool? = nil) throws -> [UInt8] {
        let stream = Int64(compression.header.count)..<size - Int64(compression.trailer.count)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(range.count)
        var position = range.lowerBound
        while position < range.upperBound {
            let (start, part): (Int64, [UInt8])
            if position < stream.lowerBound {
                (start, part) = (0, compression.header)
            } else if position >= stream.upperBound {
                (start, part) = (stream.upperBound, compression.trailer)
            } else {
                let mark = compression.mark(before: position)
                (start, part) = (compression.marks[mark].packed, try run(from: mark, helpers))
            }
            let end = min(start + Int64(part.count), range.upperBound)
            guard position < end else {
                throw RecipeMismatch(
                    what: "the blob is corrupt: rebuilding it from deduplicated data produced too few bytes")
            }
            bytes += part[Int(position - start)..<Int(end - start)]
            position = end
        }
        return bytes
    }

    /// Returns the compressed bytes from one checkpoint to the next.
    private func run(from index: Int, _ helpers: BlockingPool?) throws -> [UInt8] {
        let key = key(index)
        let known = making.wait { making -> Waited<[UInt8]?> in
            // This cannot deadlock: the thread that recompresses the run is already running and waits for no
            // other.
            if making.contains(index) { return .until(nil) }
            let known = made.bytes(key)
            if known == nil { making.insert(index) }
            return .done(known)
        }
        if let helpers, index > 0, made.has(self.key(index - 1)) {
            for later in 1...Self.ahead { prepare(index + later, helpers) }
        }
        if let known { return known }
        defer { making.update(waking: .all) { _ = $0.remove(index) } }
        let run = try makeRun(from: index)
        made.add(run, key)
        return run
    }

    private func key(_ index: Int) -> RecompressedRunCache.Key {
        let end =
            index + 1 < compression.marks.count
            ? compression.marks[index + 1].packed : size - Int64(compression.trailer.count)
        return RecompressedRunCache.Key(blob: blob, range: compression.marks[index].packed..<end)
    }

    /// Prefetches a run on another thread when one is free.
    private func prepare(_ index: Int, _ helpers: BlockingPool) {
        guard index < compression.marks.count else { return }
        let key = key(index)
        guard !made.has(key), !making.update(waking: .none, { $0.contains(index) }) else { return }
        helpers.submit {
            let isMine = self.making.update(waking: .none) { making in
                !self.made.has(key) && making.insert(index).inserted
            }
            guard isMine else { return }
            // An error is reported when the run is actually read.
            if let run = try? self.makeRun(from: index) { self.made.add(run, key) }
            self.making.update(waking: .all) { _ = $0.remove(index) }
        }
    }

    private func makeRun(from index: Int) throws -> [UInt8] {
        try compression.run(index...index, size: size, of: uncompressed)
    }
}
