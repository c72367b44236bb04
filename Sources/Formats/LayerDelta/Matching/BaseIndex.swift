import CZstd

/// Finds the parts of the bases that resemble some bytes, wherever they are. It samples positions by their content, so
/// equal data yields the same samples in both, and thins them out for large bases to stay within a fixed size.
struct BaseIndex: Sendable {
    private static let pageShift = 14
    private static let slotLimit = 1 << 22
    /// A slot has a page number in these bits, and more bits of the hash in the others.
    private static let pageMask: UInt64 = 1 << 40 - 1

    private let areas: [ScratchFile]
    private let memory: MappedMemory
    // Unsafe: only the initializer writes them.
    private nonisolated(unsafe) let slots: UnsafeMutableBufferPointer<UInt64>
    private let sampler: ContentSampler

    /// Blocks.
    init(_ areas: [ScratchFile], isCancelled: () -> Bool) throws {
        let size = Int(areas.reduce(0) { $0 + $1.size })
        let spacing = max(24, size / (Self.slotLimit / 2))
        var count = 1024
        while count < min(Self.slotLimit, 2 * size / spacing) { count *= 2 }
        (self.areas, sampler) = (areas, ContentSampler(spacing: spacing))
        memory = try MappedMemory(count: 8 * count)
        slots = .init(
            start: memory.start.initializeMemory(as: UInt64.self, repeating: 0, count: count), count: count)
        let buffer = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: 256 << 10)
        defer { buffer.deallocate() }
        for (number, area) in areas.enumerated() {
            for start in stride(from: 0, to: Int(area.size), by: buffer.count) {
                if isCancelled() { throw CancellationError() }
                let bytes = UnsafeMutableBufferPointer(rebasing: buffer.prefix(Int(area.size) - start))
                try area.file.read(into: UnsafeMutableRawBufferPointer(bytes), at: Int64(start))
                let address = number << ExpandedBase.areaShift + start
                sampler.forEach(in: UnsafeBufferPointer(bytes), prefetch: prefetch) { offset, key in
                    let page = UInt64((address + offset) >> Self.pageShift)
                    insert(key, page: page)
                }
            }
        }
    }

    private static func tag(_ key: UInt64) -> UInt64 { (key | 1 << 63) & ~pageMask }

    @inline(__always)
    private func prefetch(_ key: UInt64) {
        edgenode_prefetch(slots.baseAddress?.advanced(by: Int(truncatingIfNeeded: key) & (slots.count &- 4)))
    }

    /// Returns the first of the four slots that may have the key, its entry or 0, and the number of used slots.
    @inline(__always)
    private func find(_ key: UInt64) -> (first: Int, entry: UInt64, used: Int) {
        let first = Int(truncatingIfNeeded: key) & (slots.count &- 4)
        var (entry, used) = (UInt64(0), 0)
        for number in 0..<4 {
            let slot = slots[first &+ number]
            entry |= slot ^ Self.tag(key) <= Self.pageMask ? slot : 0
            used &+= Int(slot >> 63)
        }
        return (first, entry, used)
    }

    @inline(__always)
    private func insert(_ key: UInt64, page: UInt64) {
        let (first, entry, used) = find(key)
        if entry == 0, used < 4 { slots[first &+ used] = Self.tag(key) | page }
    }

    /// Reads the pages that share the most samples with `bytes`, and the pages around them. Blocks.
    /// - Parameter limit: the most bytes to read.
    func excerpt(resembling bytes: UnsafeBufferPointer<UInt8>, limit: Int) throws -> BaseExcerpt {
        var votes: [Int: Int] = [:]
        // Consecutive samples mostly have the same page.
        var run = (page: 0, count: 0)
        sampler.forEach(in: bytes, prefetch: prefetch) { _, key in
            guard case let entry = find(key).entry, entry != 0 else { return }
            if case let page = Int(entry & Self.pageMask), page != run.page {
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
        var excerpt = BaseExcerpt(memory: try MappedMemory(count: pages.count << Self.pageShift))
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
        for (part, end) in zip(excerpt.parts, excerpt.parts.dropFirst().map(\.start) + [size]) {
            let (number, offset) = part.address.quotientAndRemainder(dividingBy: 1 << ExpandedBase.areaShift)
            try areas[number].file.read(
                into: .init(start: excerpt.memory.start + part.start, count: end - part.start),
                at: Int64(offset))
        }
        excerpt.count = size
        return excerpt
    }
}

/// Some parts of the bases, one after the other.
struct BaseExcerpt {
    let memory: MappedMemory
    var count = 0
    /// The offset in `memory` at which each part starts, and its address.
    var parts: [(start: Int, address: Int)] = []
}
