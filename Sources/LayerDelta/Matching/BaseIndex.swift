/// Finds the parts of the bases that resemble some bytes, wherever they are. It samples positions by their content, so
/// equal data yields the same samples in both, and thins them out for large bases to stay within a fixed size.
struct BaseIndex: Sendable {
    private static let pageShift = 14
    private static let slotLimit = 1 << 22
    /// A slot has a page number in these bits, and more bits of the hash in the others.
    private static let pageMask: UInt64 = 1 << 40 - 1
    private static let gear: [UInt64] = (1...256).map { (number: UInt64) in
        var value = number &* 0x9e37_79b9_7f4a_7c15
        value = (value ^ value >> 30) &* 0xbf58_476d_1ce4_e5b9
        value = (value ^ value >> 27) &* 0x94d0_49bb_1331_11eb
        return value ^ value >> 31
    }

    private let areas: [ScratchFile]
    private var slots: [UInt64]
    /// A position is sampled if the hash of the 32 bytes before it is below this.
    private let threshold: UInt64

    /// Blocks.
    init(_ areas: [ScratchFile], isCancelled: () -> Bool) throws {
        let size = Int(areas.reduce(0) { $0 + $1.size })
        let spacing = max(16, size / (Self.slotLimit / 2))
        var count = 1024
        while count < min(Self.slotLimit, 2 * size / spacing) { count *= 2 }
        (self.areas, slots, threshold) = (areas, Array(repeating: 0, count: count), .max / UInt64(spacing))
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        for (number, area) in areas.enumerated() {
            for start in stride(from: 0, to: Int(area.size), by: buffer.count) {
                if isCancelled() { throw CancellationError() }
                let length = min(buffer.count, Int(area.size) - start)
                try buffer[..<length].withUnsafeMutableBytes {
                    try area.file.read(into: $0, at: Int64(start))
                }
                let address = number << ExpandedBase.areaShift + start
                for (offset, key) in buffer[..<length].withUnsafeBufferPointer(samples) {
                    let page = UInt64((address + offset) >> Self.pageShift)
                    if let slot = slot(of: key), slots[slot] == 0 { slots[slot] = Self.tag(key) | page }
                }
            }
        }
    }

    private static func tag(_ key: UInt64) -> UInt64 { (key | 1 << 63) & ~pageMask }

    /// Returns the slot that has the key, or a free one for it.
    private func slot(of key: UInt64) -> Int? {
        let first = Int(truncatingIfNeeded: key) & (slots.count - 4)
        return (first..<first + 4).first { slots[$0] == 0 || slots[$0] & ~Self.pageMask == Self.tag(key) }
    }

    private func samples(_ bytes: UnsafeBufferPointer<UInt8>) -> [(offset: Int, key: UInt64)] {
        Self.gear.withUnsafeBufferPointer { gear in
            var (samples, hash, last) = ([(offset: Int, key: UInt64)](), UInt64(0), UInt64(0))
            for offset in bytes.indices {
                hash = hash &<< 2 &+ gear[Int(bytes[offset])]
                guard hash < threshold, hash != last else { continue }
                last = hash
                let key = hash &* 0x9e37_79b9_7f4a_7c15
                samples.append((offset, key ^ key >> 29))
            }
            return samples
        }
    }

    /// Reads the pages that share the most samples with `bytes`, and the pages around them. Blocks.
    /// - Parameter limit: the most bytes to read.
    func excerpt(resembling bytes: UnsafeBufferPointer<UInt8>, limit: Int) throws -> BaseExcerpt {
        var votes: [Int: Int] = [:]
        for (_, key) in samples(bytes) {
            if let slot = slot(of: key), slots[slot] != 0 {
                votes[Int(slots[slot] & Self.pageMask), default: 0] += 1
            }
        }
        // Changed data has few samples in common, but lies next to data that has many.
        var scores: [Int: Int] = [:]
        for (page, count) in votes {
            for distance in -3...3 {
                scores[page + distance, default: 0] += min(count, 16) << (9 - 3 * abs(distance))
            }
        }
        let pages = scores.filter { $0.value > 8 }.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
            .prefix(limit >> Self.pageShift).map(\.key).sorted()
        var excerpt = BaseExcerpt()
        excerpt.bytes.reserveCapacity(pages.count << Self.pageShift)
        for page in pages where page >= 0 {
            let address = page << Self.pageShift
            let (number, offset) = address.quotientAndRemainder(dividingBy: 1 << ExpandedBase.areaShift)
            guard number < areas.count, offset < areas[number].size else { continue }
            let (start, length) = (
                excerpt.bytes.count, min(1 << Self.pageShift, Int(areas[number].size) - offset)
            )
            if excerpt.parts.last.map({ $0.address + start - $0.start }) != address {
                excerpt.parts.append((start, address))
            }
            excerpt.bytes += repeatElement(0, count: length)
            try excerpt.bytes[start...].withUnsafeMutableBytes {
                try areas[number].file.read(into: $0, at: Int64(offset))
            }
        }
        return excerpt
    }
}

/// Some parts of the bases, one after the other.
struct BaseExcerpt {
    var bytes: [UInt8] = []
    /// The offset in `bytes` at which each part starts, and its address.
    var parts: [(start: Int, address: Int)] = []
}
