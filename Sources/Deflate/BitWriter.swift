/// Packs bits into bytes, least significant bit first.
struct BitWriter {
    private(set) var bytes: [UInt8] = []
    /// Bits that have not been moved to `bytes` yet.
    private var waiting: UInt64 = 0
    private var count = 0

    /// Creates a writer that resumes after `bits` bits of a partial byte.
    init(partial: UInt8 = 0, bits: Int = 0) {
        waiting = UInt64(partial)
        count = bits
    }

    /// The incomplete last byte and its number of bits.
    var partial: (byte: UInt8, bits: Int) {
        (UInt8(truncatingIfNeeded: waiting >> UInt64(count & ~7)), count & 7)
    }

    /// Writes the low `bits` bits of `value`, at most 32.
    @inline(__always)
    mutating func write(_ value: UInt64, _ bits: Int) {
        waiting |= value << UInt64(count)
        count += bits
        if count >= 32 { spill() }
    }

    private mutating func spill() {
        while count >= 8 {
            bytes.append(UInt8(truncatingIfNeeded: waiting))
            waiting >>= 8
            count -= 8
        }
    }

    /// Pads the last byte with zeros.
    mutating func align() {
        count = (count + 7) & ~7
        spill()
    }

    /// Appends raw bytes. Call `align` first.
    mutating func append(_ raw: UnsafeBufferPointer<UInt8>) { bytes.append(contentsOf: raw) }

    /// Removes and returns the complete bytes. The remaining bits stay in the writer.
    mutating func drain() -> [UInt8] {
        spill()
        defer { bytes = [] }
        return bytes
    }
}
