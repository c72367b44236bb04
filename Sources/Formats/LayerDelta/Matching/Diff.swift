import Deflate
import Support

/// The difference between some bytes and the bases: copies from the bases, corrections to the copied bytes, and
/// literals (Sources/Formats/delta-format.md).
///
/// A correction is a signed digit that is added with carry, so that the same change to a number always gives the same
/// digits, whatever the number was.
struct Diff: Sendable {
    static let sectionCount = 4
    static let lengthLimit = 8 << 20

    private(set) var length = 0
    /// For each copy: the number of literals before it, its length and its address.
    private var copies = WireWriter()
    /// For each group of corrections: the number of unchanged copied bytes before it, and its length.
    private var groups: [UInt8] = []
    private var digits: [UInt8] = []
    private var literals: [UInt8] = []

    /// Blocks.
    init(of new: UnsafeBufferPointer<UInt8>, against index: BaseIndex) throws {
        length = new.count
        // The similar old bytes are scattered, so the excerpt must be larger than the new ones.
        let excerpt = try index.excerpt(resembling: new, limit: max(8 << 20, new.count * 5 / 4))
        var (position, address) = (0, 0)
        var (unchanged, groupStart) = (0, 0)
        try withExtendedLifetime(excerpt) {
            guard excerpt.count > 0, let bytes = new.baseAddress else { return }
            let old = UnsafePointer(excerpt.memory.start.bindMemory(to: UInt8.self, capacity: excerpt.count))
            for var run in try Aligner(old: old, count: excerpt.count).runs(in: bytes, count: new.count) {
                while run.length > 0 {
                    let next = excerpt.parts.partitioningIndex { $0.start > run.old }
                    let count = min(
                        run.length, next < excerpt.parts.count ? excerpt.parts[next].start - run.old : .max)
                    let source = excerpt.parts[next - 1].address + run.old - excerpt.parts[next - 1].start
                    let jump = source - (address + run.new - position)
                    literals += UnsafeBufferPointer(rebasing: new[position..<run.new])
                    copies.writeNumber(run.new - position)
                    copies.writeNumber(count)
                    copies.writeNumber(jump << 1 ^ jump >> 63)
                    subtract(old + run.old, from: bytes + run.new, count: count, &unchanged, &groupStart)
                    (position, address) = (run.new + count, source + count)
                    run = Aligner.Run(new: position, old: run.old + count, length: run.length - count)
                }
            }
        }
        literals += UnsafeBufferPointer(rebasing: new[position...])
    }

    private mutating func subtract(
        _ old: UnsafePointer<UInt8>, from new: UnsafePointer<UInt8>, count: Int, _ unchanged: inout Int,
        _ groupStart: inout Int
    ) {
        func endGroup() {
            guard digits.count > groupStart else { return }
            Varint.append(UInt64(unchanged), to: &groups)
            Varint.append(UInt64(digits.count - groupStart), to: &groups)
            (unchanged, groupStart) = (0, digits.count)
        }
        var (position, carry) = (0, 0)
        while position < count {
            let digit = Int8(truncatingIfNeeded: Int(new[position]) - Int(old[position]) - carry)
            if digit == 0 { endGroup() } else { digits.append(UInt8(bitPattern: digit)) }
            let step =
                digit == 0 && carry == 0
                ? MatchLength.of(old + position, new + position, count - position) : 1
            if digit == 0 { unchanged += step }
            carry = (Int(old[position]) + Int(digit) + carry) >> 8
            position += step
        }
        endGroup()
    }

    var sections: [[UInt8]] { [copies.bytes, groups, digits, literals] }

    /// Reads a diff, writes the bytes that it stands for to the start of `output`, and returns their number. Blocks.
    /// - Parameters:
    ///   - history: nil in version 1.
    ///   - area: returns an area of the bases that reaches at least to `end`.
    static func apply(
        from reader: inout WireReader, to output: UnsafeMutableBufferPointer<UInt8>,
        _ history: inout SectionHistory?, area: (_ number: Int, _ end: Int) throws -> OpenFile
    ) throws -> Int {
        let length = try reader.readCount(limit: min(output.count, lengthLimit))
        let sections = try [length + 64, 2 * length, length, length].enumerated().map { kind, limit in
            try history?.readSection(from: &reader, kind: kind, limit: limit)
                ?? Zstd.read(from: &reader, limit: limit)
        }
        var (copies, literals) = (WireReader(sections[0]), WireReader(sections[3]))
        var corrections = Corrections(groups: sections[1][...], digits: sections[2])
        var (position, address) = (0, 0)
        func next(_ count: Int) -> UnsafeMutableBufferPointer<UInt8> {
            position += count
            return UnsafeMutableBufferPointer(rebasing: output[position - count..<position])
        }
        while true {
            let skipped = copies.isAtEnd ? nil : try copies.readCount(limit: length - position)
            try literals.readBytes(skipped ?? length - position).withUnsafeBufferPointer {
                _ = next($0.count).initialize(fromContentsOf: $0)
            }
            guard let skipped else { return length }
            let bytes = next(try copies.readCount(limit: length - position))
            let jump = try copies.readCount(limit: 1 << 56)
            address += skipped + (jump >> 1 ^ -(jump & 1))
            guard address >= 0 else { throw WireError.malformed("a copy lies outside of the base") }
            let (number, offset) = address.quotientAndRemainder(dividingBy: 1 << ExpandedBase.areaShift)
            try area(number, offset + bytes.count).read(
                into: UnsafeMutableRawBufferPointer(bytes), at: Int64(offset))
            try corrections.add(to: bytes)
            address += bytes.count
        }
    }

    /// Does without `WireReader`, whose calls are not inlined: a program has millions of corrections.
    private struct Corrections {
        let groups: ArraySlice<UInt8>
        let digits: [UInt8]
        var groupOffset = 0
        var digitOffset = 0
        /// What is left of the current group.
        var unchanged = 0
        var changed = 0

        @inline(__always)
        private mutating func readCount() throws(WireError) -> Int {
            do { return Int(try Varint.read(from: groups, at: &groupOffset, bits: 24)) } catch {
                throw .malformed("invalid group of corrections")
            }
        }

        mutating func add(to bytes: UnsafeMutableBufferPointer<UInt8>) throws(WireError) {
            var (position, carry) = (0, 0)
            while position < bytes.count {
                if unchanged == 0, changed == 0 {
                    (unchanged, changed) =
                        groupOffset == groups.count ? (.max, 0) : (try readCount(), try readCount())
                    continue
                }
                var digit = 0
                if unchanged == 0 {
                    guard digitOffset < digits.count else { throw .truncated }
                    digit = Int(Int8(bitPattern: digits[digitOffset]))
                    (digitOffset, changed) = (digitOffset + 1, changed - 1)
                } else if carry == 0 {
                    let step = min(unchanged, bytes.count - position)
                    (position, unchanged) = (position + step, unchanged - step)
                    continue
                } else {
                    unchanged -= 1
                }
                let sum = Int(bytes[position]) + digit + carry
                (bytes[position], carry) = (UInt8(truncatingIfNeeded: sum), sum >> 8)
                position += 1
            }
        }
    }
}
