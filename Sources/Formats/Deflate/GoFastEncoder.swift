/// Reproduces level 1 of Go's `compress/flate` before 1.27, which uses blocks of 65,535 bytes and one
/// candidate per hash.
final class GoFastEncoder: ExactEncoder {
    /// Covers the blocks before a checkpoint from which the hash table is rebuilt.
    let margin = warmBlocks * blockLength
    /// With fewer blocks, the rebuilt table would less often equal the one built from the whole stream.
    private static let warmBlocks = 4
    private static let blockLength = 65_535
    private static let reach = 32 << 10
    private static let longest = 258
    /// The number of bytes at the end of a block in which no match begins.
    private static let tail = 15
    private static let tableCount = 1 << 14

    private struct Entry {
        var value: UInt32 = 0
        /// The offset in the stream, truncated to 32 bits.
        var position: UInt32 = 0
    }

    private typealias Table = UnsafeMutablePointer<Entry>
    private let table: Table
    private let trial: Table
    private var writer = GoBlockWriter()
    private var tokens: [DeflateToken] = []
    /// The offset up to which the table reflects the whole stream, or nil if it was rebuilt from the blocks
    /// before a checkpoint.
    private var followed: Int64?
    /// Whether this is the first pass, which sets a checkpoint only where the preceding blocks rebuild the
    /// same table as the whole stream.
    private let isFirst: Bool

    init(isFirst: Bool) {
        self.isFirst = isFirst
        table = .allocate(capacity: Self.tableCount)
        trial = .allocate(capacity: Self.tableCount)
    }

    deinit {
        table.deallocate()
        trial.deallocate()
    }

    @inline(__always)
    private static func load(_ bytes: UnsafePointer<UInt8>, _ position: Int) -> UInt32 {
        UInt32(littleEndian: UnsafeRawPointer(bytes).loadUnaligned(fromByteOffset: position, as: UInt32.self))
    }

    @inline(__always)
    private static func hash(_ value: UInt32) -> Int { Int((value &* 0x1e35_a7bd) >> 18) }

    /// Fills the table with positions that are beyond match distance.
    private func clear(_ table: Table, at start: Int64) {
        let far = UInt32(truncatingIfNeeded: start - Int64((2 + Self.warmBlocks) * Self.blockLength))
        table.update(repeating: Entry(value: 0, position: far), count: Self.tableCount)
    }

    func encode(_ window: InputWindow, from mark: inout DeflateCheckpoint, to goal: Int64) -> EncodedRun? {
        writer.sink = BitWriter(partial: mark.partial, bits: mark.bits)
        guard let bytes = window.bytes.baseAddress else { return finish(&mark) }
        if mark.uncompressed == 0 || !isFirst || followed != mark.uncompressed {
            prepare(table, mark.uncompressed, bytes, window)
        }
        var position = mark.uncompressed
        while position < window.total {
            let at = Int(position - window.start)
            let length = min(Self.blockLength, window.bytes.count - at)
            guard length == Self.blockLength || window.total == window.end else { return nil }
            let block = UnsafeBufferPointer(start: bytes + at, count: length)
            write(block, position)
            position += Int64(length)
            followed = position
            guard position >= goal, length == Self.blockLength else { continue }
            if isFirst, !canRestart(at: position, bytes, window) { continue }
            mark.uncompressed = position
            return writer.sink.endRun(at: &mark)
        }
        mark.uncompressed = position
        return finish(&mark)
    }

    private func finish(_ mark: inout DeflateCheckpoint) -> EncodedRun {
        writer.sink.store(UnsafeBufferPointer(start: nil, count: 0), isLast: true)
        (mark.partial, mark.bits) = (0, 0)
        return EncodedRun(bytes: writer.sink.drain(), isLast: true)
    }

    private func prepare(
        _ table: Table, _ position: Int64, _ bytes: UnsafePointer<UInt8>, _ window: InputWindow
    ) {
        clear(table, at: position)
        for number in stride(from: Self.warmBlocks, to: 0, by: -1) {
            let before = position - Int64(number * Self.blockLength)
            guard before >= window.start else { continue }
            tokens.removeAll(keepingCapacity: true)
            let block = UnsafeBufferPointer(
                start: bytes + Int(before - window.start), count: Self.blockLength)
            match(block, before, table)
        }
    }

    private func canRestart(at position: Int64, _ bytes: UnsafePointer<UInt8>, _ window: InputWindow) -> Bool
    {
        prepare(trial, position, bytes, window)
        let now = UInt32(truncatingIfNeeded: position)
        for slot in 0..<Self.tableCount {
            let (one, other) = (table[slot], trial[slot])
            let isNear = now &- one.position <= UInt32(Self.reach)
            guard isNear == (now &- other.position <= UInt32(Self.reach)) else { return false }
            if isNear, one.position != other.position || one.value != other.value { return false }
        }
        return true
    }

    private func write(_ block: UnsafeBufferPointer<UInt8>, _ start: Int64) {
        if block.count <= 16 { return writer.sink.store(block) }
        if block.count < 128 { return writer.writeLiterals(block) }
        tokens.removeAll(keepingCapacity: true)
        match(block, start, table)
        if tokens.count > block.count - block.count >> 4 {
            writer.writeLiterals(block)
        } else {
            writer.writeDynamic(tokens, uncompressed: block)
        }
    }

    /// Appends the tokens of a block. The memory before the block must contain the preceding bytes of the
    /// stream.
    private func match(_ block: UnsafeBufferPointer<UInt8>, _ start: Int64, _ table: Table) {
        guard let bytes = block.baseAddress else { return }
        let origin = UInt32(truncatingIfNeeded: start)
        let limit = block.count - Self.tail
        var written = 0
        var position = 0
        var value = Self.load(bytes, 0)
        var hash = Self.hash(value)
        search: while true {
            var pace = 32
            var next = position
            var distance = 0
            while true {
                position = next
                next = position + pace >> 5
                pace += pace >> 5
                if next > limit { break search }
                let candidate = table[hash]
                table[hash] = Entry(value: value, position: origin &+ UInt32(position))
                let following = Self.load(bytes, next)
                hash = Self.hash(following)
                let back = origin &+ UInt32(position) &- candidate.position
                if back <= UInt32(Self.reach), value == candidate.value {
                    distance = Int(back)
                    break
                }
                value = following
            }
            for literal in written..<position { tokens.append(DeflateToken(literal: bytes[literal])) }
            while true {
                let room = min(Self.longest, block.count - position)
                var length = 4
                while length < room, bytes[position + length] == bytes[position + length - distance] {
                    length += 1
                }
                tokens.append(DeflateToken(length: length, distance: distance))
                position += length
                written = position
                if position >= limit { break search }
                let before = Self.load(bytes, position - 1)
                table[Self.hash(before)] = Entry(value: before, position: origin &+ UInt32(position - 1))
                let current = Self.load(bytes, position)
                let slot = Self.hash(current)
                let candidate = table[slot]
                table[slot] = Entry(value: current, position: origin &+ UInt32(position))
                let back = origin &+ UInt32(position) &- candidate.position
                guard back <= UInt32(Self.reach), current == candidate.value else {
                    position += 1
                    value = Self.load(bytes, position)
                    hash = Self.hash(value)
                    break
                }
                distance = Int(back)
            }
        }
        for literal in written..<block.count { tokens.append(DeflateToken(literal: bytes[literal])) }
    }
}
