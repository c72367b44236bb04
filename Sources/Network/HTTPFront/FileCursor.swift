import NIOCore
import Support

/// The position in a file slice that is sent window by window.
struct FileCursor {
    /// The number of bytes passed to `sendfile` at a time, which is also the read-ahead size.
    static let window: Int64 = 2 << 20
    /// The read size when `sendfile` cannot be used.
    static let block: Int64 = 256 << 10
    /// Slices up to this length are copied into a buffer, which is cheaper than a separate `sendfile` call.
    static let copied: Int64 = 32 << 10
    /// From this length on, TCP_CORK is worth its two system calls. `sendfile` passes 64 KiB at a time to
    /// TCP, which would leave partial segments.
    static let corked: Int64 = 512 << 10

    let file: OpenFile
    /// The range that remains to be sent.
    private(set) var range: Range<Int64>
    /// Bytes before this offset were read by the disk threads, so they are in memory.
    private(set) var filledTo: Int64 = 0
    /// The offset up to which the disk threads are reading.
    private(set) var fillingTo: Int64?

    init(_ slice: FileSlice) { (file, range) = (slice.file, slice.range) }

    /// Returns the first `length` bytes of the remaining range, or all of it if it is shorter.
    func next(atMost length: Int64 = Self.window) -> Range<Int64> {
        range.lowerBound..<min(range.upperBound, range.lowerBound + length)
    }

    /// Whether the last bytes sent were loaded by the disk threads, and less than one more window is loaded.
    var isAtFilled: Bool {
        fillingTo == nil && range.lowerBound <= filledTo && filledTo < next().upperBound
    }
    /// The window that follows the loaded bytes.
    var ahead: Range<Int64> { filledTo..<min(range.upperBound, filledTo + Self.window) }

    mutating func advance(to offset: Int64) { range = offset..<range.upperBound }
    mutating func fills(to offset: Int64) { fillingTo = offset }

    mutating func filled() {
        filledTo = fillingTo ?? filledTo
        fillingTo = nil
    }
}
