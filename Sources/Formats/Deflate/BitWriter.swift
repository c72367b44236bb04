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
        waiting |= value &<< UInt64(truncatingIfNeeded: count)
        count += bits
        if count >= 32 { spill() }
    }

    /// Writes the code of each item, which has at most 56 bits.
    @inline(__always)
    mutating func write<Item>(
        each items: UnsafeBufferPointer<Item>, code: (Item) -> (value: UInt64, bits: UInt64)
    ) {
        spill()
        let batch = 1024
        let buffer = UnsafeMutablePointer<UInt8>.allocate(capacity: 8 * batch)
        defer { buffer.deallocate() }
        var (word, used) = (waiting, UInt64(count))
        for start in stride(from: 0, to: items.count, by: batch) {
            var end = buffer
            for index in start..<min(start + batch, items.count) {
                let (value, bits) = code(items[index])
                word |= value &<< used
                used &+= bits
                UnsafeMutableRawPointer(end).storeBytes(of: word.littleEndian, as: UInt64.self)
                end += Int(used >> 3 & 7)
                word &>>= used & 56
                used &= 7
            }
            append(UnsafeBufferPointer(start: buffer, count: end - buffer))
        }
        (waiting, count) = (word, Int(used))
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
