/// Compresses data in blocks, as levels 1, 5 and 6 of klauspost/compress do between two resets.
final class BlockCompressor {
    static let blockLength = 65_535
    /// The size of the original encoder's history buffer. When it is full, only the bytes within match
    /// distance are kept.
    private static let room = 5 * blockLength

    var writer: ReusingBlockWriter
    private let matcher: any BlockMatcher
    private let buffer: TokenBuffer
    private var tokens: [DeflateToken] = []
    /// The position of the oldest byte in the history, and the length of the history.
    private var (start, count) = (0, 0)
    /// The position of the last restart.
    private var beginning = 0

    /// Returns nil for a level that uses another algorithm.
    init?(level: Int, listsAll: Bool) {
        switch level {
        case 1: matcher = SingleMatcher()
        case 5: matcher = PairMatcher(isThorough: false)
        case 6: matcher = PairMatcher(isThorough: true)
        default: return nil
        }
        writer = ReusingBlockWriter(listsAll: listsAll)
        buffer = TokenBuffer(capacity: Self.blockLength)
    }

    deinit { buffer.free() }

    /// Restarts with empty tables, as if `blocks` full blocks had been written.
    /// - Parameter position: The position in the window at which to resume.
    func restart(at position: Int, after blocks: Int = 0) {
        matcher.clear()
        // The fifth block fills the history buffer, and then every fourth block does.
        let moved = blocks <= 5 ? 0 : 5 + (blocks - 6) / 4 * 4
        count = (blocks - moved) * Self.blockLength + (moved > 0 ? MatchLimits.farthest : 0)
        start = position - count
        beginning = position
    }

    /// Rebases all positions to a window that starts `distance` bytes later.
    func move(by distance: Int) {
        matcher.move(by: distance)
        start -= distance
        beginning -= distance
    }

    func isEquivalent(_ other: BlockCompressor, at position: Int) -> Bool {
        matcher.isEquivalent(other.matcher, at: position)
    }

    /// Runs the matcher over a block to update its tables, without writing output.
    func learn(_ block: Range<Int>, of bytes: UnsafePointer<UInt8>) {
        tokens.removeAll(keepingCapacity: true)
        if count + block.count > Self.room {
            (start, count) = (block.lowerBound - MatchLimits.farthest, MatchLimits.farthest)
        }
        count += block.count
        if block.count > MatchLimits.tail + 1 {
            var buffer = buffer
            matcher.match(block, of: bytes, floor: max(start, beginning), into: &buffer)
            tokens += buffer.tokens
        }
    }

    /// - Parameter isFlushed: Whether the stream is flushed after this block.
    func write(_ block: Range<Int>, of bytes: UnsafePointer<UInt8>, isFlushed: Bool) {
        let uncompressed = UnsafeBufferPointer(start: bytes + block.lowerBound, count: block.count)
        if isFlushed, block.count <= 32 { return writer.store(uncompressed) }
        if isFlushed, block.count < 128 { return writer.writeLiterals(uncompressed, isFlushed: true) }
        learn(block, of: bytes)
        if tokens.isEmpty {
            writer.store(uncompressed)
        } else if tokens.count > block.count - block.count >> 4 {
            writer.writeLiterals(uncompressed, isFlushed: isFlushed)
        } else {
            writer.write(tokens, uncompressed: uncompressed, isFlushed: isFlushed)
        }
    }
}
