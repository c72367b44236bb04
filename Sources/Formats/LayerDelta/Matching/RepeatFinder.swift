import Deflate
import Support

/// Replaces the parts of a section that an earlier one has by references to the `SectionHistory`.
struct RepeatFinder: Sendable {
    /// zstd codes shorter matches in fewer bytes.
    private static let shortest = 192
    /// A slot has a position in the history in these bits, and more bits of the hash in the others.
    private static let positionMask: UInt64 = 1 << 48 - 1
    private static let sampler = ContentSampler(spacing: 128)

    private var history: SectionHistory
    private var slots: [UInt64]

    /// - Parameter blobSize: the compressed size of the target.
    init(_ history: SectionHistory, blobSize: Int64) {
        self.history = history
        slots = Array(repeating: 0, count: 1 << min(20, max(12, 58 - blobSize.leadingZeroBitCount)))
    }

    /// Must be called for all sections in order. Blocks.
    mutating func pack(_ section: [UInt8], kind: Int) throws -> PackedSection {
        var (repeats, rest, position) = (WireWriter(), [UInt8](), 0)
        /// The end of the last match, even if it was too short.
        var compared = 0
        try section.withUnsafeBufferPointer { bytes in
            try Self.sampler.forEach(in: bytes) { offset, key in
                guard offset >= compared else { return }
                let (slot, tag) = (Int(truncatingIfNeeded: key) & (slots.count - 1), key & ~Self.positionMask)
                let entry = exchange(&slots[slot], with: tag | UInt64(history.end + offset))
                let source = Int(entry & Self.positionMask)
                guard entry & ~Self.positionMask == tag, source >= history.start, source < history.end else {
                    return
                }
                let match = try extend(bytes, at: offset, downTo: position, shift: source - offset)
                compared = match.upperBound
                guard match.count >= Self.shortest else { return }
                rest += section[position..<match.lowerBound]
                repeats.writeNumber(match.lowerBound - position)
                repeats.writeNumber(match.count)
                repeats.writeNumber(history.end - (match.lowerBound + source - offset))
                position = match.upperBound
            }
        }
        if position == 0 { rest = section } else { rest += section[position...] }
        let packed = PackedSection(repeats: repeats.bytes, rest: rest, prefix: history.prefixes[kind])
        try history.append(section, rest: rest, kind: kind)
        return packed
    }

    /// Returns the range around `offset` in which the bytes equal those of the history at a distance of `shift`.
    private func extend(_ bytes: UnsafeBufferPointer<UInt8>, at offset: Int, downTo floor: Int, shift: Int)
        throws -> Range<Int>
    {
        let (floor, ceiling) = (max(floor, history.start - shift), min(bytes.count, history.end - shift))
        var (start, end) = (offset, offset)
        while case let count = min(ceiling - end, 256 + end - offset), count > 0, let new = bytes.baseAddress
        {
            let equal = MatchLength.of(
                try history.bytes(in: end + shift..<end + shift + count), new + end, count)
            end += equal
            if equal < count { break }
        }
        while case let first = max(floor, start - 1024), first < start {
            let old = try history.bytes(in: first + shift..<start + shift)
            while start > first, old[start - first - 1] == bytes[start - 1] { start -= 1 }
            if start > first { break }
        }
        return start..<end
    }
}
