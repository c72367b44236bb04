/// Maps prefixes to numbers, and finds the numbers of all prefixes of a given string.
///
/// The prefixes are sorted, and each links to its parent, the longest other entry that is a prefix of it. All
/// prefixes of a string lie on the parent chain of the last entry that does not sort after it. A lookup
/// therefore costs one binary search, regardless of the table's size.
package struct PrefixTable: Sendable {
    private struct Prefix: Sendable {
        let bytes: Range<Int>
        let numbers: Range<Int>
        /// The index of the longest other entry that is a prefix of this one, or -1 if there is none.
        let parent: Int
    }

    private var bytes: [UInt8] = []
    private var prefixes: [Prefix] = []
    private var numbers: [Int] = []
    /// The maximum number of candidates for any one string.
    package private(set) var most = 0

    package init(_ entries: [(prefix: [UInt8], number: Int)]) {
        let sorted = entries.sorted { first, second in
            first.prefix == second.prefix
                ? first.number < second.number : first.prefix.lexicographicallyPrecedes(second.prefix)
        }
        var line: [Int] = []
        var counts: [Int] = []
        var next = 0
        while next < sorted.count {
            let prefix = sorted[next].prefix
            let start = numbers.count
            while next < sorted.count, sorted[next].prefix == prefix {
                if numbers.count == start || numbers[numbers.count - 1] != sorted[next].number {
                    numbers.append(sorted[next].number)
                }
                next += 1
            }
            while let last = line.last, !prefix.starts(with: bytes[prefixes[last].bytes]) {
                line.removeLast()
            }
            let count = numbers.count - start + (line.last.map { counts[$0] } ?? 0)
            most = max(most, count)
            counts.append(count)
            prefixes.append(
                Prefix(
                    bytes: bytes.count..<bytes.count + prefix.count, numbers: start..<numbers.count,
                    parent: line.last ?? -1))
            bytes += prefix
            line.append(prefixes.count - 1)
        }
    }

    /// Returns the smallest number below `limit` that is stored under a prefix of `text` and satisfies
    /// `isWanted`, or nil if there is none.
    package func first(beginning text: String, below limit: Int = .max, where isWanted: (Int) -> Bool) -> Int?
    {
        var text = text
        var position = text.withUTF8 { text in bytes.withUnsafeBufferPointer { last(beginning: text, $0) } }
        var found: Int?
        while position >= 0 {
            for number in numbers[prefixes[position].numbers] {
                guard number < found ?? limit else { break }
                if isWanted(number) { found = number }
            }
            position = prefixes[position].parent
        }
        return found
    }

    /// Returns the index of the longest prefix of `text`, or -1 if there is none.
    private func last(beginning text: UnsafeBufferPointer<UInt8>, _ bytes: UnsafeBufferPointer<UInt8>) -> Int
    {
        let next = prefixes.partitioningIndex {
            text.lexicographicallyPrecedes(UnsafeBufferPointer(rebasing: bytes[$0.bytes]))
        }
        var position = next - 1
        while position >= 0,
            !text.starts(with: UnsafeBufferPointer(rebasing: bytes[prefixes[position].bytes]))
        {
            position = prefixes[position].parent
        }
        return position
    }
}
