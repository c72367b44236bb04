import Support

/// The bytes of a file that are present, as sorted, disjoint, non-adjacent ranges.
package struct PresenceMap: Sendable, Equatable {
    package private(set) var ranges: [Range<Int64>] = []
    /// The total length of all ranges.
    package private(set) var count: Int64 = 0

    package init(_ ranges: [Range<Int64>] = []) { for range in ranges { insert(range) } }

    /// The end of the last range.
    package var end: Int64 { ranges.last?.upperBound ?? 0 }

    package mutating func insert(_ range: Range<Int64>) {
        guard !range.isEmpty else { return }
        let first = ranges.partitioningIndex { $0.upperBound >= range.lowerBound }
        var last = first
        var merged = range
        while last < ranges.count, ranges[last].lowerBound <= range.upperBound {
            merged =
                min(
                    merged.lowerBound, ranges[last].lowerBound)..<max(
                    merged.upperBound, ranges[last].upperBound)
            count -= ranges[last].length
            last += 1
        }
        ranges.replaceSubrange(first..<last, with: CollectionOfOne(merged))
        count += merged.length
    }

    /// Returns the end of the contiguous run that starts at `offset`, or `offset` if that byte is missing.
    package func end(from offset: Int64) -> Int64 {
        let index = ranges.partitioningIndex { $0.upperBound > offset }
        guard index < ranges.count, ranges[index].lowerBound <= offset else { return offset }
        return ranges[index].upperBound
    }

    /// Returns the missing parts of `range`, in order.
    package func missing(in range: Range<Int64>) -> [Range<Int64>] {
        var gaps: [Range<Int64>] = []
        var offset = range.lowerBound
        var index = ranges.partitioningIndex { $0.upperBound > range.lowerBound }
        while offset < range.upperBound {
            guard index < ranges.count, ranges[index].lowerBound < range.upperBound else {
                gaps.append(offset..<range.upperBound)
                break
            }
            if ranges[index].lowerBound > offset { gaps.append(offset..<ranges[index].lowerBound) }
            offset = max(offset, ranges[index].upperBound)
            index += 1
        }
        return gaps
    }

    package func contains(_ range: Range<Int64>) -> Bool {
        range.isEmpty || end(from: range.lowerBound) >= range.upperBound
    }
}

extension Range<Int64> {
    package var length: Int64 { upperBound - lowerBound }
}
