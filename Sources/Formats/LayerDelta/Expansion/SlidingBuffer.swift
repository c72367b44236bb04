/// A range of a stream in memory, addressed by offsets in the stream.
struct SlidingBuffer {
    /// The discarded bytes that may stay in memory, so that the others are moved less often.
    private static let slack: Int64 = 5 << 19

    /// Append the next bytes of the stream here.
    var storage: [UInt8] = []
    private var storageStart: Int64
    private(set) var start: Int64

    init(start: Int64 = 0) { (self.start, storageStart) = (start, start) }

    var end: Int64 { storageStart + Int64(storage.count) }
    var bytes: ArraySlice<UInt8> { self[start..<end] }

    subscript(range: Range<Int64>) -> ArraySlice<UInt8> {
        storage[Int(range.lowerBound - storageStart)..<Int(range.upperBound - storageStart)]
    }

    /// - Precondition: `offset` is at most `end`.
    mutating func discard(before offset: Int64) {
        start = max(start, offset)
        guard start - storageStart > Self.slack else { return }
        storage.removeFirst(Int(start - storageStart))
        storageStart = start
    }
}
