import Support

/// Names in the specification's tag order: case-insensitive, with ties broken by bytes. They stay in their
/// stored format, one name per line, and the cost of a page does not depend on the length of the list.
package struct SortedNames: Sendable {
    /// The names, without a trailing newline.
    package let bytes: [UInt8]
    private let lines: [Range<Int>]

    package init(_ names: some Sequence<String>) {
        self.init(lines: Array(names.joined(separator: "\n").utf8))
    }

    /// - Parameter bytes: one name per line, in any order.
    package init(lines bytes: [UInt8]) {
        var lines: [Range<Int>] = []
        var start = 0
        bytes.withUnsafeBufferPointer { text in
            for end in 0...text.count where end == text.count || text[end] == UInt8(ascii: "\n") {
                if end > start { lines.append(start..<end) }
                start = end + 1
            }
        }
        let isSorted = bytes.withUnsafeBufferPointer { text in
            lines.indices.dropFirst().allSatisfy { !Self.precedes(text, lines[$0], text, lines[$0 - 1]) }
        }
        guard !isSorted else {
            (self.bytes, self.lines) = (bytes, lines)
            return
        }
        bytes.withUnsafeBufferPointer { text in lines.sort { Self.precedes(text, $0, text, $1) } }
        var sorted: [UInt8] = []
        sorted.reserveCapacity(bytes.count)
        for (position, line) in lines.enumerated() {
            if position > 0 { sorted.append(UInt8(ascii: "\n")) }
            lines[position] = sorted.count..<sorted.count + line.count
            sorted += bytes[line]
        }
        (self.bytes, self.lines) = (sorted, lines)
    }

    package var count: Int { lines.count }

    /// Returns the requested page of the visible names, and whether more follow.
    package func entries(
        _ page: Pagination, where isShown: (String) -> Bool = { _ in true }
    ) -> (entries: [String], hasMore: Bool) {
        let start = page.last.map { firstIndex(behind: Array($0.utf8)) } ?? 0
        var entries: [String] = []
        for line in lines[start...] {
            let name = String(decoding: bytes[line], as: UTF8.self)
            guard isShown(name) else { continue }
            guard entries.count < page.count ?? .max else { return (entries, !entries.isEmpty) }
            entries.append(name)
        }
        return (entries, false)
    }

    private func firstIndex(behind name: [UInt8]) -> Int {
        bytes.withUnsafeBufferPointer { text in
            name.withUnsafeBufferPointer { name in
                lines.partitioningIndex { Self.precedes(name, 0..<name.count, text, $0) }
            }
        }
    }

    /// Whether one name comes before another in the specification's tag order.
    package static func precedes(_ first: String, _ second: String) -> Bool {
        var (first, second) = (first, second)
        return first.withUTF8 { a in second.withUTF8 { b in precedes(a, 0..<a.count, b, 0..<b.count) } }
    }

    private static func precedes(
        _ a: UnsafeBufferPointer<UInt8>, _ first: Range<Int>, _ b: UnsafeBufferPointer<UInt8>,
        _ second: Range<Int>
    ) -> Bool {
        var byCase = 0
        for offset in 0..<min(first.count, second.count) {
            let (x, y) = (a[first.lowerBound + offset], b[second.lowerBound + offset])
            if x == y { continue }
            let (foldedX, foldedY) = (ASCII.lowercased(x), ASCII.lowercased(y))
            if foldedX != foldedY { return foldedX < foldedY }
            if byCase == 0 { byCase = x < y ? -1 : 1 }
        }
        return first.count == second.count ? byCase < 0 : first.count < second.count
    }
}
