import CZstd

/// The recent content of the current frame. Positions keep growing across frames, so hash tables need no reset.
final class MatchHistory {
    static let blockLimit = 128 << 10
    /// Matches at this distance or more are not predicted.
    static let windowLimit = 1 << 24
    /// The number of zeros after a block, which lets vector loads and prefetching read past its end.
    private static let padding = MatchWindow.prefetchDistance + 16

    private let buffer = UnsafeMutableRawPointer.allocateHugePages(
        byteCount: windowLimit * 5 / 4 + blockLimit + padding)
    private var window = 0
    // Position 0 is the value of an empty table entry.
    private var frameStart = 1
    private var bufferStart = 1
    private var end = 1

    deinit { buffer.deallocate() }

    func startFrame(windowSize: Int) {
        (window, frameStart, bufferStart) = (max(0, min(windowSize, Self.windowLimit)), end, end)
    }

    /// Appends a block of at most `blockLimit` bytes. The result is valid until the next call.
    func append(_ content: UnsafeRawBufferPointer) -> MatchWindow {
        precondition(content.count <= Self.blockLimit)
        if end - bufferStart > window * 5 / 4 {
            buffer.copyMemory(from: buffer + (end - window - bufferStart), byteCount: window)
            bufferStart = end - window
        }
        let block = buffer + (end - bufferStart)
        if let source = content.baseAddress { block.copyMemory(from: source, byteCount: content.count) }
        (block + content.count).initializeMemory(as: UInt8.self, repeating: 0, count: Self.padding)
        end += content.count
        return MatchWindow(
            block: block, start: end - content.count, end: end, frameStart: frameStart, size: window)
    }
}

/// A block and the content before it that its matches can refer to.
struct MatchWindow {
    /// How many positions ahead the slots of large hash tables are prefetched.
    static var prefetchDistance: Int { 32 }

    let block: UnsafeRawPointer
    let start: Int
    let end: Int
    let frameStart: Int
    let size: Int

    @inline(__always)
    func address(of position: Int) -> UnsafeRawPointer { block + (position &- start) }

    @inline(__always)
    func word(at position: Int) -> UInt64 {
        UInt64(littleEndian: address(of: position).loadUnaligned(as: UInt64.self))
    }

    @inline(__always)
    func reaches(_ distance: Int, from position: Int) -> Bool {
        distance > 0 && distance < size && distance <= position &- frameStart
    }

    /// Whether the four bytes at `position` also occur `distance` bytes earlier.
    @inline(__always)
    func matches(at position: Int, distance: Int) -> Bool {
        reaches(distance, from: position) && (word(at: position) ^ word(at: position &- distance)) << 32 == 0
    }

    /// Whether a match could begin one byte earlier. `position` must be after the start of the block.
    @inline(__always)
    func extendsBackward(at position: Int, distance: Int) -> Bool {
        let before = position &- 1
        return reaches(distance, from: before) && (word(at: before) ^ word(at: before &- distance)) << 56 == 0
    }

    /// The length of the match within the block, at most `limit`, or 0 if `distance` is out of reach.
    @inline(__always)
    func matchLength(at position: Int, distance: Int, limit: Int = .max) -> Int {
        guard reaches(distance, from: position) else { return 0 }
        let here = address(of: position)
        return commonPrefix(here, here - distance, from: 0, limit: min(limit, end &- position))
    }
}

/// Counts equal bytes up to `limit`, given that the first `known` are equal. It reads up to 15 bytes past the limit.
@inline(__always)
func commonPrefix(_ one: UnsafeRawPointer, _ other: UnsafeRawPointer, from known: Int, limit: Int) -> Int {
    var length = known
    while length < limit {
        let equal = edgenode_common_prefix16(one + length, other + length)
        if equal < 16 { return min(limit, length &+ equal) }
        length &+= 16
    }
    return limit
}
