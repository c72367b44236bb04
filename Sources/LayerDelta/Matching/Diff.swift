import Deflate
import Support

/// The difference between some bytes and the bases: copies from the bases, corrections to the copied bytes, and
/// literals (docs/delta-format.md).
///
/// A correction is a signed digit that is added with carry, so that the same change to a number always gives the same
/// digits, whatever the number was.
struct Diff {
    static let lengthLimit = 8 << 20
    private static let excerptLimit = 8 << 20

    private(set) var length = 0
    /// For each copy: the number of literals before it, its length and its address.
    private var copies = WireWriter()
    /// For each group of corrections: the number of unchanged copied bytes before it, and its length.
    private var groups = WireWriter()
    private var digits: [UInt8] = []
    private var literals: [UInt8] = []

    /// Blocks.
    init(of new: UnsafeBufferPointer<UInt8>, against index: BaseIndex) throws {
        length = new.count
        let excerpt = try index.excerpt(resembling: new, limit: Self.excerptLimit)
        var (position, address) = (0, 0)
        var (unchanged, groupStart) = (0, 0)
        excerpt.bytes.withUnsafeBufferPointer { old in
            guard !old.isEmpty, let old = old.baseAddress, let bytes = new.baseAddress else { return }
            for var run in Aligner(old: old, count: excerpt.bytes.count).runs(in: bytes, count: new.count) {
                while run.length > 0 {
                    let next = excerpt.parts.partitioningIndex { $0.start > run.old }
                    let count = min(
                        run.length, next < excerpt.parts.count ? excerpt.parts[next].start - run.old : .max)
                    let source = excerpt.parts[next - 1].address + run.old - excerpt.parts[next - 1].start
                    let jump = source - (address + run.new - position)
                    literals += new[position..<run.new]
                    copies.writeNumber(run.new - position)
                    copies.writeNumber(count)
                    copies.writeNumber(jump << 1 ^ jump >> 63)
                    subtract(old + run.old, from: bytes + run.new, count: count, &unchanged, &groupStart)
                    (position, address) = (run.new + count, source + count)
                    run = Aligner.Run(new: position, old: run.old + count, length: run.length - count)
                }
            }
        }
        literals += new[position...]
    }

    private mutating func subtract(
        _ old: UnsafePointer<UInt8>, from new: UnsafePointer<UInt8>, count: Int, _ unchanged: inout Int,
        _ groupStart: inout Int
    ) {
        func endGroup() {
            guard digits.count > groupStart else { return }
            groups.writeNumber(unchanged)
            groups.writeNumber(digits.count - groupStart)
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

    func write(level: Int32, to writer: inout WireWriter) throws {
        writer.writeNumber(length)
        for section in [copies.bytes, groups.bytes, digits, literals] {
            try Zstd.write(section, level: level, to: &writer)
        }
    }

    /// Reads a diff and appends the bytes that it stands for. Blocks.
    /// - Parameter area: returns an area of the bases by its number.
    static func apply(
        from reader: inout WireReader, to output: inout [UInt8], limit: Int, area: (Int) throws -> ScratchFile
    ) throws {
        let length = try reader.readCount(limit: min(limit, lengthLimit))
        var copies = WireReader(try Zstd.read(from: &reader, limit: length + 64))
        var corrections = Corrections(
            groups: WireReader(try Zstd.read(from: &reader, limit: 2 * length)),
            digits: WireReader(try Zstd.read(from: &reader, limit: length)))
        var literals = WireReader(try Zstd.read(from: &reader, limit: length))
        let end = output.count + length
        var address = 0
        while !copies.isAtEnd {
            let skipped = try copies.readCount(limit: end - output.count)
            output += try literals.readBytes(skipped)
            let (count, jump) = (
                try copies.readCount(limit: end - output.count), try copies.readCount(limit: 1 << 56)
            )
            address += skipped + (jump >> 1 ^ -(jump & 1))
            let (number, offset) = address.quotientAndRemainder(dividingBy: 1 << ExpandedBase.areaShift)
            guard address >= 0, case let source = try area(number), offset + count <= source.size else {
                throw WireError.malformed("a copy lies outside of the base")
            }
            let start = output.count
            output += repeatElement(0, count: count)
            try output.withUnsafeMutableBufferPointer { output in
                let bytes = UnsafeMutableBufferPointer(rebasing: output[start...])
                try source.file.read(into: UnsafeMutableRawBufferPointer(bytes), at: Int64(offset))
                try corrections.add(to: bytes)
            }
            address += count
        }
        output += try literals.readBytes(end - output.count)
    }

    private struct Corrections {
        var groups: WireReader
        var digits: WireReader
        /// What is left of the current group.
        var unchanged = 0
        var changed = 0

        mutating func add(to bytes: UnsafeMutableBufferPointer<UInt8>) throws(WireError) {
            var (position, carry) = (0, 0)
            while position < bytes.count {
                if unchanged == 0, changed == 0 {
                    (unchanged, changed) =
                        groups.isAtEnd
                        ? (.max, 0)
                        : (try groups.readCount(limit: lengthLimit), try groups.readCount(limit: lengthLimit))
                    continue
                }
                var digit = 0
                if unchanged == 0 {
                    (digit, changed) = (Int(try digits.read(Int8.self)), changed - 1)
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
