/// Finds the parts of the bases that resemble some bytes, wherever they are. It samples positions by their content, so
/// equal data yields the same samples in both, and thins them out for large bases to stay within a fixed size.
struct BaseIndex: Sendable {
    private static let pageShift = 14
    private static let slotLimit = 1 << 22
    /// A slot has a page number in these bits, and more bits of the hash in the others.
    private static let pageMask: UInt64 = 1 << 40 - 1

    private let areas: [ScratchFile]
    private var slots: [UInt64]
    private let sampler: ContentSampler

    /// Blocks.
    init(_ areas: [ScratchFile], isCancelled: () -> Bool) throws {
        let size = Int(areas.reduce(0) { $0 + $1.size })
        let spacing = max(16, size / (Self.slotLimit / 2))
        var count = 1024
        while count < min(Self.slotLimit, 2 * size / spacing) { count *= 2 }
        (self.areas, slots, sampler) = (
            areas, Array(repeating: 0, count: count), ContentSampler(spacing: spacing)
        )
        let buffer = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: 256 << 10)
        defer { buffer.deallocate() }
        for (number, area) in areas.enumerated() {
            for start in stride(from: 0, to: Int(area.size), by: buffer.count) {
                if isCancelled() { throw CancellationError() }
                let bytes = UnsafeMutableBufferPointer(rebasing: buffer.prefix(Int(area.size) - start))
                try area.file.read(into: UnsafeMutableRawBufferPointer(bytes), at: Int64(start))
                let address = number << ExpandedBase.areaShift + start
                sampler.forEach(in: UnsafeBufferPointer(bytes)) { offset, key in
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

    /// Reads the pages that share the most samples with `bytes`, and the pages around them. Blocks.
    /// - Parameter limit: the most bytes to read.
    func excerpt(resembling bytes: UnsafeBufferPointer<UInt8>, limit: Int) throws -> BaseExcerpt {
        var votes: [Int: Int] = [:]
        // Consecutive samples mostly have the same page.
        var run = (page: 0, count: 0)
        sampler.forEach(in: bytes) { _, key in
            guard let slot = slot(of: key), slots[slot] != 0 else { return }
            if case let page = Int(slots[slot] & Self.pageMask), page != run.page {
                votes[run.page, default: 0] += run.count
                run = (page, 0)
            }
            run.count += 1
        }
        votes[run.page, default: 0] += run.count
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
        var size = 0
        for page in pages where page >= 0 {
            let address = page << Self.pageShift
            let (number, offset) = address.quotientAndRemainder(dividingBy: 1 << ExpandedBase.areaShift)
            guard number < areas.count, offset < areas[number].size else { continue }
            if excerpt.parts.last.map({ $0.address + size - $0.start }) != address {
                excerpt.parts.append((size, address))
            }
            size += min(1 << Self.pageShift, Int(areas[number].size) - offset)
        }
        excerpt.bytes = try [UInt8](unsafeUninitializedCapacity: size) {
            [parts = excerpt.parts] bytes, count in
            for (part, end) in zip(parts, parts.dropFirst().map(\.start) + [size]) {
                let (number, offset) = part.address.quotientAndRemainder(
                    dividingBy: 1 << ExpandedBase.areaShift)
                try areas[number].file.read(
                    into: .init(rebasing: UnsafeMutableRawBufferPointer(bytes)[part.start..<end]),
                    at: Int64(offset))
            }
            count = size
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
