import Support

/// The prefix code of a block's literals (RFC 8878, section 4.2).
struct HuffmanTable {
    /// How the weights are compressed: a table, and the last states for the even and the odd symbols.
    struct WeightCoding {
        var table: FSETable
        var lastStates: [Int]
    }

    static let lengthLimit = 11

    /// The code length of each of the 256 symbols; 0 if it has no code.
    let lengths: [Int]
    /// The weights that the description lists. That of the last symbol is implied.
    let weights: [UInt8]
    /// Nil if each weight takes four bits.
    var weightCoding: WeightCoding?
    /// Each symbol's code times 16, plus its length.
    private var codes = [UInt16](repeating: 0, count: 256)

    init(lengths: [Int]) throws(WireError) {
        try require(lengths.allSatisfy { (0...Self.lengthLimit).contains($0) }, "Huffman code length")
        let longest = lengths.max() ?? 0
        var next = [Int](repeating: 0, count: longest + 1)
        for length in lengths where length > 0 { next[length - 1] += 1 << (longest - length) }
        for length in (0..<longest).reversed() { next[length] += next[length + 1] }
        try require(next[0] == 1 << longest, "Huffman table")
        self.lengths = lengths
        weights = lengths.prefix(lengths.lastIndex { $0 > 0 } ?? 0).map {
            UInt8($0 > 0 ? longest + 1 - $0 : 0)
        }
        for (symbol, length) in lengths.enumerated() where length > 0 {
            codes[symbol] = UInt16((next[length] >> (longest - length)) << 4 | length)
            next[length] += 1 << (longest - length)
        }
    }

    /// Parses a tree description.
    init(from reader: inout WireReader) throws(WireError) {
        let header = try reader.readLittleEndian(bytes: 1)
        var (weights, coding) = ([Int](), WeightCoding?.none)
        if header >= 128 {
            for byte in try reader.readBytes((header - 126) / 2) {
                weights += [Int(byte >> 4), Int(byte & 15)]
            }
            weights.removeLast(weights.count - (header - 127))
        } else {
            var section = WireReader(try reader.readBytes(header))
            let table = try FSETable(from: &section, symbolCount: Self.lengthLimit + 1)
            var bits = try BitstreamReader(backward: section.rest)
            var states = [bits.readBackward(table.accuracy), bits.readBackward(table.accuracy)]
            while bits.position >= 0 {
                try require(weights.count < 254, "Huffman table")
                let lane = weights.count & 1
                var state = states[lane]
                weights.append(Int(table.states[state].symbol))
                table.advance(&state, &bits)
                if bits.position >= 0 { states[lane] = state }
            }
            weights.append(Int(table.states[states[weights.count & 1]].symbol))
            coding = WeightCoding(table: table, lastStates: states)
        }
        let total = weights.reduce(0) { $0 + (1 << $1) / 2 }
        let longest = floorLog2(total) + 1
        weights.append(floorLog2(1 << longest - total) + 1)
        weights += repeatElement(0, count: 256 - weights.count)
        try self.init(lengths: weights.map { $0 > 0 ? longest + 1 - $0 : 0 })
        weightCoding = coding
    }

    /// The tree description. A weight coding needs two weights or more, and its table must have them all.
    var encoded: [UInt8] {
        guard let coding = weightCoding else {
            let padded = weights + [0]
            return [UInt8(truncatingIfNeeded: 127 + weights.count)]
                + stride(from: 0, to: weights.count, by: 2).map { padded[$0] << 4 | padded[$0 + 1] }
        }
        let stream = BitstreamWriter.bytes(capacity: 512) { writer in
            var states = coding.lastStates
            for index in weights.indices.dropLast(2).reversed() {
                coding.table.prepend(weights[index], to: &states[index & 1], &writer)
                writer.write(0, 0)
            }
            for state in states.reversed() { writer.add(state, coding.table.accuracy) }
            writer.write(1, 1)
        }
        let body = coding.table.encoded + stream
        return [UInt8(truncatingIfNeeded: body.count)] + body
    }

    func stream(of literals: ArraySlice<UInt8>) -> [UInt8] {
        literals.withUnsafeBufferPointer { literals in
            codes.withUnsafeBufferPointer { codes in
                BitstreamWriter.bytes(capacity: 2 * literals.count + 1) { writer in
                    var index = literals.count
                    @inline(__always) func addNext() {
                        index &-= 1
                        let code = Int(codes[Int(literals[index])])
                        writer.add(code >> 4, code & 15)
                    }
                    while index >= 4 {
                        for _ in 0..<4 { addNext() }
                        writer.write(0, 0)
                    }
                    while index > 0 { addNext() }
                    writer.write(1, 1)
                }
            }
        }
    }
}
