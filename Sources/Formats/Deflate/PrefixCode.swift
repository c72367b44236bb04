import Support

/// An optimal length-limited prefix code, with ties broken as in the deflate encoders written in Go.
///
/// The lengths come from the package-merge (coin collector) algorithm (Larmore and Hirschberg, JACM 1990).
/// For each length, a row merges all symbols, sorted by frequency, with pairs from the row below. The
/// contents of the first `2n - 2` items of the top row determine the code lengths. If weights are equal, the
/// pair comes first.
struct PrefixCode {
    private(set) var table: CodeTable
    private var lengths: [UInt8]

    /// The symbols in use, sorted by frequency and then by value.
    private var order: [UInt32] = []

    init(symbols: Int) {
        table = CodeTable(symbols: symbols)
        lengths = Array(repeating: 0, count: symbols)
    }

    /// Rebuilds the code for the given frequencies.
    /// - Parameter limit: The maximum code length in bits.
    mutating func assign(_ frequencies: [UInt32], limit: Int) {
        order.removeAll(keepingCapacity: true)
        for symbol in frequencies.indices {
            lengths[symbol] = 0
            // Frequencies stay below 2^20: a block has at most 65,535 bytes or 16,384 tokens.
            if frequencies[symbol] > 0 { order.append(frequencies[symbol] << 9 | UInt32(symbol)) }
        }
        if order.count <= 2 {
            for item in order { lengths[Int(item & 0x1ff)] = 1 }
        } else {
            order.sort()
            setLengths(rows: min(limit, order.count - 1))
        }
        table.assign(lengths)
    }

    private mutating func setLengths(rows: Int) {
        let (count, width) = (order.count, 2 * order.count)
        // The weights of the symbols and of the pairs, each followed by a sentinel, and of the items in a row.
        let symbols = UnsafeMutablePointer<UInt32>.allocate(capacity: (3 + rows) * width)
        defer { symbols.deallocate() }
        let (pairs, merged) = (symbols + width, symbols + 2 * width)
        // For each row, the number of symbols before each item.
        var taken = merged
        for index in 0..<count { symbols[index] = order[index] >> 9 }
        (symbols[count], pairs[0]) = (.max, .max)
        // A row begins like the one below it, until it reaches the first pair that has changed.
        var (pairCount, unchanged) = (0, 0)
        for row in 0..<rows {
            taken += width
            if row == 0 { taken[0] = 0 } else { taken.update(from: taken - width, count: unchanged + 1) }
            let items = min(count + pairCount, width - 2)
            var symbol = Int(taken[unchanged])
            for item in unchanged..<items {
                let (single, pair) = (symbols[symbol], pairs[item &- symbol])
                merged[item] = min(single, pair)
                symbol &+= single < pair ? 1 : 0
                taken[item &+ 1] = UInt32(truncatingIfNeeded: symbol)
            }
            var same = unchanged / 2
            while same < pairCount, pairs[same] == merged[2 * same] + merged[2 * same + 1] { same += 1 }
            pairCount = items / 2
            for pair in same..<pairCount { pairs[pair] = merged[2 &* pair] &+ merged[2 &* pair &+ 1] }
            pairs[pairCount] = .max
            unchanged = (0..<items).partitioningIndex { $0 - Int(taken[$0]) >= same }
        }
        // Each row that takes a symbol makes its code one bit longer; the rarest symbols are taken by the most rows.
        var (items, longer) = (width - 2, count)
        for length in 0...rows {
            let symbols = length < rows ? Int(taken[items]) : 0
            for index in symbols..<longer { lengths[Int(order[index] & 0x1ff)] = UInt8(length) }
            (items, longer, taken) = (2 * (items - symbols), symbols, taken - width)
        }
    }

    /// Restores an earlier code from its lengths.
    mutating func resume(_ lengths: [UInt8]) { table.assign(lengths) }
}
