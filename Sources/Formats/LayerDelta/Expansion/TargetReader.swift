import Deflate
import Support

/// Reads the target of a delta in steps that can be encoded independently.
// Unchecked: the encoder makes one call at a time.
final class TargetReader: @unchecked Sendable {
    struct Step: Sendable {
        var window: InnerStreamScanner.Window
        /// The pieces whose input is complete with this window, in groups that can be applied in parallel.
        var packs: [[Piece]]
        /// The number of the blob's bytes that the windows so far stand for, at most.
        var covered: Int64
        /// An estimate of the same number, which counts a piece in proportion to its input so far.
        var estimate: Int64

        func packFrames() throws -> [DeltaFrame] {
            try packs.map { pieces in
                var writer = WireWriter()
                try pieces.write(to: &writer)
                return DeltaFrame(.pack, writer.bytes)
            }
        }
    }

    private struct Waiting {
        let piece: Piece
        /// The end of the piece's input in the uncompressed stream, and of its output in the blob.
        let end: Int64
        let packedEnd: Int64
        let packedStart: Int64
    }

    let isOpaque: Bool
    private let windowLimit: Int
    private var unpacker: RecipeUnpacker
    private var scanner: InnerStreamScanner
    private var waiting: [Waiting] = []
    /// The uncompressed bytes that the pieces and the windows so far cover.
    private var (described, emitted) = (Int64(0), Int64(0))
    /// The bytes of the blob that the pieces so far stand for.
    private var packed: Int64 = 0

    /// - Parameter windowSizes: the windows double in size from the lower bound, so that the first frame is early.
    init(
        _ unpacker: consuming RecipeUnpacker, blobSize: Int64, windowSizes: ClosedRange<Int>,
        _ memory: MemoryGuard
    ) {
        (isOpaque, windowLimit) = (unpacker.isOpaque, windowSizes.upperBound)
        self.unpacker = unpacker
        scanner = InnerStreamScanner(windowSize: windowSizes.lowerBound, blobSize: blobSize, memory)
    }

    /// The new recipe, once `next` has returned nil.
    var recipe: [UInt8]? { unpacker.recipe }

    /// Returns nil at the end. Blocks.
    /// - Parameter decompresses: false to pass on the rest of the blob as it is.
    func next(decompresses: Bool, isCancelled: () -> Bool) throws -> Step? {
        if !decompresses { try unpacker.stopDecompressing(isCancelled: isCancelled) }
        let window = try scanner.next { try read(isCancelled) } ?? InnerStreamScanner.Window()
        scanner.windowSize = min(windowLimit, 2 * scanner.windowSize)
        emitted += Int64(window.bytes.count)
        let ready = waiting.prefix { $0.end + Int64($0.piece.lookahead) <= emitted }
        guard !window.bytes.isEmpty || !ready.isEmpty else { return nil }
        var (packs, length) = ([[Piece]](), Int.max)
        for piece in ready.map(\.piece) {
            if length >= 1 << 20 || packs[packs.count - 1].count == Piece.countLimit {
                packs.append([])
                length = 0
            }
            packs[packs.count - 1].append(piece)
            length += piece.length
        }
        let open = waiting.first { $0.end >= emitted }
        let covered = open?.packedEnd ?? unpacker.offset
        let ahead = open.map {
            ($0.packedEnd - $0.packedStart) * ($0.end - emitted) / Int64(max(1, $0.piece.length))
        }
        waiting.removeFirst(ready.count)
        return Step(window: window, packs: packs, covered: covered, estimate: covered - (ahead ?? 0))
    }

    private func read(_ isCancelled: () -> Bool) throws -> [UInt8]? {
        guard let output = try unpacker.next(isCancelled: isCancelled) else { return nil }
        for piece in output.pieces {
            described += Int64(piece.length)
            waiting.append(
                Waiting(piece: piece, end: described, packedEnd: unpacker.offset, packedStart: packed))
            // The unpacker has already read the first run when it returns the gzip header.
            packed = if case .copy(let length) = piece { packed + Int64(length) } else { unpacker.offset }
        }
        return output.bytes
    }
}
