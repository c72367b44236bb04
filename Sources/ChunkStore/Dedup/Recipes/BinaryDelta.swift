/// Encodes a chunk as a binary delta against a base that the reader also has: an earlier version of the same
/// file.
///
/// Matching regions are stored as bytewise differences (C. Percival, "Naive differences of executable code",
/// 2003). These are zero where nothing changed, and a few repeated values where all addresses moved by the
/// same amount. A delta is slightly longer than the chunk and is meant to be compressed.
package struct BinaryDelta {
    /// The maximum distance from the expected offset at which a match is searched for.
    package static let reach: Int64 = 256 << 10

    /// The size of the blocks that are classified as matching or not.
    private static let step = 32
    /// The number of bytes compared to choose between two candidate offsets.
    private static let sample = 512
    private static let candidates = 16

    /// The distance of the previous chunk's match from its expected offset. The next chunk usually has the
    /// same shift.
    private var moved = 0
    /// The ranges of the base that the last delta uses.
    private(set) var used: [Range<Int>] = []

    package init() {}

    /// - Parameter position: the offset in `previous` at which the first byte is expected to match.
    package mutating func make(_ bytes: [UInt8], from previous: ArraySlice<UInt8>, at position: Int)
        -> [UInt8]
    {
        var (list, rest): ([UInt8], [UInt8]) = ([], [])
        used = []
        rest.reserveCapacity(bytes.count)
        bytes.withUnsafeBufferPointer { new in
            previous.withUnsafeBufferPointer { old in
                var finder = PlaceFinder(new, old)
                var (shift, written) = (position + moved, position)
                // The pending run. A run without a shift is literal.
                var run: (count: Int, shift: Int?) = (0, nil)
                var (offset, nextLook) = (0, 0)
                func end() {
                    guard run.count > 0 else { return }
                    list.append(varint: Int64(run.count) << 1 | (run.shift == nil ? 0 : 1))
                    guard let shift = run.shift else { return }
                    list.append(signedVarint: Int64(shift - written))
                    written = shift
                    used.append(offset - run.count + shift..<offset + shift)
                }
                while offset < new.count {
                    let count = min(Self.step, new.count - offset)
                    var equal = finder.equal(offset, shift, count)
                    if equal * 4 < count * 3, offset >= nextLook {
                        shift = finder.best(at: offset, shift, position, Self.sample, Self.candidates)
                        equal = finder.equal(offset, shift, count)
                        // New data matches nowhere, so search less often.
                        if equal * 2 < count { nextLook = offset + Self.sample / 4 }
                    }
                    let found = equal * 10 >= count * 3 ? shift : nil
                    if found != run.shift || run.count == 0 {
                        end()
                        run = (0, found)
                    }
                    run.count += count
                    if let found {
                        for index in offset..<offset + count { rest.append(new[index] &- old[index + found]) }
                    } else {
                        rest += new[offset..<offset + count]
                    }
                    offset += count
                }
                end()
                moved = shift - position
            }
        }
        return list + rest
    }

    /// Reconstructs the chunk from a delta.
    /// - Returns: nil unless the delta is well formed and produces exactly `length` bytes.
    package static func apply(
        _ delta: [UInt8], to previous: ArraySlice<UInt8>, at position: Int, length: Int
    ) -> [UInt8]? {
        var reader = BoundedReader(delta[...])
        var runs: [(count: Int, shift: Int?)] = []
        var (offset, shift) = (0, position)
        while offset < length {
            guard let word = try? reader.varint(in: 2...Int64(length - offset) * 2 + 1, "a run") else {
                return nil
            }
            let count = Int(word >> 1)
            if word & 1 == 1 {
                guard let change = try? reader.signedVarint(), abs(change) < Int64(UInt32.max) else {
                    return nil
                }
                shift += Int(change)
                guard offset + shift >= 0, offset + shift + count <= previous.count else { return nil }
            }
            runs.append((count, word & 1 == 1 ? shift : nil))
            offset += count
        }
        guard reader.remaining == length, var bytes = (try? reader.readBytes(length)).map(Array.init) else {
            return nil
        }
        offset = 0
        for run in runs {
            if let shift = run.shift {
                for index in offset..<offset + run.count {
                    bytes[index] &+= previous[previous.startIndex + index + shift]
                }
            }
            offset += run.count
        }
        return bytes
    }
}

/// Finds the offset at which new bytes best match the old ones.
private struct PlaceFinder {
    private static let blockLength = 16
    private static let bits = 15

    private let new: UnsafeBufferPointer<UInt8>
    private let old: UnsafeBufferPointer<UInt8>
    /// The offset of the first old block with each hash. Built lazily.
    private var blocks: [Int32] = []

    init(_ new: UnsafeBufferPointer<UInt8>, _ old: UnsafeBufferPointer<UInt8>) {
        (self.new, self.old) = (new, old)
    }

    /// Returns how many of `count` bytes equal the old bytes at `offset + shift`, or -1 if that range is out
    /// of bounds.
    func equal(_ offset: Int, _ shift: Int, _ count: Int) -> Int {
        let start = offset + shift
        guard start >= 0, start + count <= old.count else { return -1 }
        var sum = 0
        for index in 0..<count where new[offset + index] == old[start + index] { sum += 1 }
        return sum
    }

    /// Returns the best shift for the bytes from `offset` on: the current one, or one suggested by a matching
    /// block.
    mutating func best(at offset: Int, _ shift: Int, _ position: Int, _ sample: Int, _ most: Int) -> Int {
        if blocks.isEmpty { index() }
        let count = min(sample, new.count - offset)
        var best = (shift: shift, equal: equal(offset, shift, count))
        var tried = [shift]
        func look(_ other: Int) {
            guard !tried.contains(other) else { return }
            tried.append(other)
            let equal = equal(offset, other, count)
            // Changing the shift itself costs a few bytes.
            if equal > best.equal + 8 { best = (other, equal) }
        }
        look(position)
        for start in offset..<max(offset, min(offset + sample, new.count - Self.blockLength)) {
            let (first, second) = Self.words(new, start)
            let found = Int(blocks[Self.hash(first, second)])
            guard first != second, found >= 0, Self.words(old, found) == (first, second) else { continue }
            look(found - start)
            if tried.count >= most { break }
        }
        return best.shift
    }

    private mutating func index() {
        blocks = Array(repeating: -1, count: 1 << Self.bits)
        for start in stride(from: 0, to: old.count - Self.blockLength, by: Self.blockLength) {
            let (first, second) = Self.words(old, start)
            let hash = Self.hash(first, second)
            if blocks[hash] < 0 { blocks[hash] = Int32(start) }
        }
    }

    private static func words(_ bytes: UnsafeBufferPointer<UInt8>, _ start: Int) -> (UInt64, UInt64) {
        let raw = UnsafeRawBufferPointer(bytes)
        return (
            raw.loadUnaligned(fromByteOffset: start, as: UInt64.self),
            raw.loadUnaligned(fromByteOffset: start + 8, as: UInt64.self)
        )
    }

    private static func hash(_ first: UInt64, _ second: UInt64) -> Int {
        let mixed = (first &* 0x9e37_79b9_7f4a_7c15 ^ second) &* 0xc2b2_ae3d_27d4_eb4f
        return Int(mixed >> UInt64(64 - bits))
    }
}
