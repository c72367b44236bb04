import Support

/// Returns the index of the highest set bit, or -1 for 0.
@inline(__always) func floorLog2(_ value: Int) -> Int { 63 &- value.leadingZeroBitCount }

/// Throws unless a frame or a recipe meets `condition`.
@inline(__always) func require(_ condition: Bool, _ part: StaticString) throws(WireError) {
    guard condition else { throw .malformed("invalid zstd \(part)") }
}

/// Reads little-endian bit fields of up to 56 bits. Bits outside the stream are zero.
struct BitstreamReader {
    private let padded: [UInt8]
    /// The position in bits. It is negative after reading backward past the start.
    var position = 0

    init(_ bytes: ArraySlice<UInt8>) { padded = Array(bytes) + repeatElement(0, count: 8) }

    /// Starts at the end mark of a stream that is read backward.
    init(backward bytes: ArraySlice<UInt8>) throws(WireError) {
        self.init(bytes)
        let last = Int(bytes.last ?? 0)
        try require(last != 0, "bitstream")
        position = 8 * (bytes.count - 1) + floorLog2(last)
    }

    @inline(__always) func peek(_ count: Int) -> Int {
        guard position >= 0, position >> 3 <= padded.count &- 8 else { return 0 }
        let word = padded.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: position >> 3, as: Int.self) }
        return (word.littleEndian &>> (position & 7)) & ((1 &<< count) &- 1)
    }

    mutating func read(_ count: Int) -> Int {
        defer { position += count }
        return peek(count)
    }

    @inline(__always) mutating func readBackward(_ count: Int) -> Int {
        position &-= count
        return peek(count)
    }
}

/// Writes little-endian bit fields.
struct BitstreamWriter {
    private let buffer: UnsafeMutableRawBufferPointer
    private var offset = 0
    private var pending = 0
    private var pendingCount = 0

    private init(_ buffer: UnsafeMutableRawBufferPointer) { self.buffer = buffer }

    /// Returns what `body` writes, padded to whole bytes. That must be at most `capacity` bytes.
    @inline(__always) static func bytes(capacity: Int, _ body: (inout Self) -> Void) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: capacity + 8) { buffer, count in
            var writer = Self(UnsafeMutableRawBufferPointer(buffer))
            body(&writer)
            count = writer.offset + writer.pendingCount.signum()
        }
    }

    /// Adds a value below `1 << count`. At most 56 bits may be added up to the end of the next `write`.
    @inline(__always) mutating func add(_ value: Int, _ count: Int) {
        pending |= value &<< pendingCount
        pendingCount &+= count
    }

    @inline(__always) mutating func write(_ value: Int, _ count: Int) {
        add(value, count)
        precondition(offset &+ 8 <= buffer.count)
        buffer.storeBytes(of: pending.littleEndian, toByteOffset: offset, as: Int.self)
        offset &+= pendingCount >> 3
        pending &>>= pendingCount & ~7
        pendingCount &= 7
    }
}

extension WireReader {
    mutating func readLittleEndian(bytes count: Int) throws(WireError) -> Int {
        try readBytes(count).reversed().reduce(0) { $0 << 8 | Int($1) }
    }
}

extension [UInt8] {
    init(littleEndian value: Int, bytes count: Int) {
        self = (0..<count).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
    }
}
