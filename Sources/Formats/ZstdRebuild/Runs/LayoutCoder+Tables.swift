import Support

/// Entropy tables are coded as differences from what the frequencies of their symbols suggest. The statistics learn
/// how the encoder rounds, so no particular encoder is assumed. The decoder passes nil or any table as `actual`.
extension LayoutCoder {
    static func histogram(_ symbols: [UInt8], size: Int) -> [Int] {
        // Four tables, because consecutive increments of one counter wait for each other.
        var lanes = [UInt32](repeating: 0, count: 1024)
        lanes.withUnsafeMutableBufferPointer { lanes in
            for index in symbols.indices { lanes[Int(symbols[index]) << 2 | index & 3] &+= 1 }
        }
        return (0..<size).map { (symbol: Int) in (0..<4).reduce(0) { $0 + Int(lanes[4 * symbol + $1]) } }
    }

    /// - Parameter field: the index of a sequence field, or nil for Huffman weights.
    func table(_ actual: FSETable?, histogram: [Int], field: Int?) throws(WireError) -> FSETable {
        let total = histogram.reduce(0, +)
        let range = min(3, max(0, floorLog2(histogram.lastIndex { $0 > 0 } ?? 0) - 2))
        let accuracy =
            5
            + number(
                (actual?.accuracy ?? 5) - 5, field == nil ? .weightAccuracy : .sequenceAccuracy,
                (field ?? 0) << 6 | range << 4 | floorLog2((total - 1) | 1))
        try require(accuracy <= 9, "FSE accuracy")
        let subject = field == nil ? Subject.weightCount : .sequenceCount
        // The most frequent symbol takes the remaining states.
        let largest = histogram.firstIndex(of: histogram.max() ?? 0) ?? 0
        var (counts, remaining) = (histogram, 1 << accuracy)
        for symbol in histogram.indices where symbol != largest {
            let (whole, rest) = (histogram[symbol] << accuracy).quotientAndRemainder(dividingBy: total)
            let fraction =
                rest == 0 ? 0 : (1..<8).contains(whole) ? 1 + rest * 24 / total : 1 + rest * 2 / total
            counts[symbol] = number(
                actual?.count(of: symbol) ?? 0, near: whole, subject, min(whole, 8) * 25 + fraction)
            remaining -= abs(counts[symbol])
        }
        counts[largest] =
            remaining == 1 && flag(actual?.count(of: largest) == -1, subject, 0) ? -1 : remaining
        return try FSETable(accuracy: accuracy, counts: counts)
    }

    /// Codes the state in which an encoder began, as its rank among the states of the last symbol.
    /// - Throws: if the table lacks a symbol of the histogram.
    func lastState(_ actual: Int, of symbol: UInt8, in table: FSETable, histogram: [Int])
        throws(WireError) -> Int
    {
        try require(histogram.indices.allSatisfy { histogram[$0] == 0 || table.count(of: $0) != 0 }, "symbol")
        let states = table.states(of: Int(symbol))
        let rank = number(states.firstIndex { $0 == actual } ?? 0, .lastState, 0)
        try require(rank < states.count, "FSE state")
        return Int(states[rank])
    }

    func table(_ actual: HuffmanTable?, literals: [UInt8]) throws(WireError) -> HuffmanTable {
        let lengths = actual?.lengths ?? Array(repeating: 0, count: 256)
        var result = try HuffmanTable(lengths: codeLengths(lengths, literals: literals))
        let (weights, coding) = (result.weights, actual?.weightCoding)
        guard flag(coding != nil, .treeShape, 2 + weights.count / 16) else { return result }
        try require(weights.count >= 2, "Huffman table")
        let histogram = Self.histogram(weights, size: HuffmanTable.lengthLimit + 1)
        let table = try table(coding?.table, histogram: histogram, field: nil)
        var states = coding?.lastStates ?? [0, 0]
        for index in weights.indices.suffix(2) {
            states[index & 1] = try lastState(
                states[index & 1], of: weights[index], in: table, histogram: histogram)
        }
        result.weightCoding = HuffmanTable.WeightCoding(table: table, lastStates: states)
        return result
    }

    /// Codes the number of codes of each length, and only then any symbols that are not in order of frequency.
    private func codeLengths(_ actual: [Int], literals: [UInt8]) throws(WireError) -> [Int] {
        let histogram = Self.histogram(literals, size: 256)
        let order = (0..<256).filter { histogram[$0] > 0 }.map { $0 - histogram[$0] << 8 }.sorted().map {
            $0 & 255
        }
        let optimal = Self.optimalLengths(order.map { histogram[$0] })
        let deepest = optimal.last ?? 0
        let depth = number(
            actual.max() ?? 0, near: min(deepest, HuffmanTable.lengthLimit), .treeDepth,
            min(deepest, 12) * 18 + floorLog2(literals.count | 1))
        try require((1...HuffmanTable.lengthLimit).contains(depth), "Huffman code length")
        var (lengths, assigned, freeCodes) = ([Int](repeating: 0, count: 256), 0, 2)
        for length in 1...depth {
            // The last two counts follow from the code being complete.
            let predicted =
                switch depth - length {
                case 0: order.count
                case 1: 2 * (assigned + freeCodes) - order.count
                default: optimal.count { $0 <= length }
                }
            let end = number(
                order.count { actual[$0] <= length }, near: predicted, .treeLevel,
                min(3, max(0, deepest - depth)) << 4 | (depth - length))
            try require((assigned...order.count).contains(end), "Huffman table")
            for symbol in order[assigned..<end] { lengths[symbol] = length }
            (assigned, freeCodes) = (end, 2 * (freeCodes - (end - assigned)))
        }
        guard flag(lengths != actual, .treeShape, 0) else { return lengths }
        return (0..<256).map { number(actual[$0], near: lengths[$0], .codeLength, lengths[$0]) }
    }

    /// Returns the lengths of a Huffman code without a length limit, for frequencies in descending order.
    private static func optimalLengths(_ frequencies: [Int]) -> [Int] {
        let count = frequencies.count
        guard count > 1 else { return frequencies.map { _ in 1 } }
        var (weights, parents) = (frequencies, [Int](repeating: 0, count: 2 * count - 1))
        var (leaf, branch) = (count - 1, count)
        for node in count..<parents.count {
            var weight = 0
            for _ in 0..<2 {
                let takesLeaf = leaf >= 0 && (branch == node || weights[leaf] < weights[branch])
                let child = takesLeaf ? leaf : branch
                if takesLeaf { leaf -= 1 } else { branch += 1 }
                (parents[child], weight) = (node, weight + weights[child])
            }
            weights.append(weight)
        }
        var depths = [Int](repeating: 0, count: parents.count)
        for node in parents.indices.dropLast().reversed() { depths[node] = depths[parents[node]] + 1 }
        return Array(depths[..<count])
    }
}
