import Support

/// The sequences of a block, and their entropy coding (RFC 8878, section 3.1.1.3.2).
struct SequencesSection {
    enum Mode: Int { case predefined, rle, compressed, repeated }

    struct Field {
        var mode = Mode.predefined
        var table: FSETable?
        /// The state at the last sequence. It determines all earlier states.
        var lastState = 0
    }

    var items: [ZstdSequence] = []
    /// One for each of `SequenceAlphabet.all`.
    var fields = [Field(), Field(), Field()]

    private func tables() throws(WireError) -> (FSETable, FSETable, FSETable) {
        guard let literals = fields[0].table, let offsets = fields[1].table, let matches = fields[2].table
        else { throw .malformed("a zstd block repeats a missing FSE table") }
        return (literals, offsets, matches)
    }

    /// Replaces this section by that of the next block.
    mutating func read(from reader: inout WireReader) throws(WireError) {
        var count = try reader.readLittleEndian(bytes: 1)
        if count == 255 {
            count = try reader.readLittleEndian(bytes: 2) + 0x7f00
        } else if count >= 128 {
            count = try (count - 128) << 8 + reader.readLittleEndian(bytes: 1)
        }
        items = []
        guard count > 0 else { return }
        let modes = try reader.readLittleEndian(bytes: 1)
        for (index, alphabet) in SequenceAlphabet.all.enumerated() {
            fields[index].mode = Mode(rawValue: modes >> (6 - 2 * index) & 3) ?? .repeated
            switch fields[index].mode {
            case .predefined: fields[index].table = alphabet.predefined
            case .rle:
                let symbol = try reader.readLittleEndian(bytes: 1)
                try require(symbol < alphabet.ranges.count, "symbol")
                fields[index].table = try FSETable(repeating: symbol)
            case .compressed:
                fields[index].table = try FSETable(from: &reader, symbolCount: alphabet.ranges.count)
            case .repeated: break
            }
        }
        try readItems(count, from: reader.rest)
    }

    private mutating func readItems(_ count: Int, from stream: ArraySlice<UInt8>) throws(WireError) {
        let (literals, offsets, matches) = try tables()
        let (literalRanges, matchRanges) = (SequenceAlphabet.all[0].ranges, SequenceAlphabet.all[2].ranges)
        var bits = try BitstreamReader(backward: stream)
        var literalState = bits.readBackward(literals.accuracy)
        var offsetState = bits.readBackward(offsets.accuracy)
        var matchState = bits.readBackward(matches.accuracy)
        items.reserveCapacity(count)
        for index in 0..<count {
            if index > 0 {
                literals.advance(&literalState, &bits)
                matches.advance(&matchState, &bits)
                offsets.advance(&offsetState, &bits)
            }
            let offsetBits = Int(offsets.states[offsetState].symbol)
            let match = matchRanges[Int(matches.states[matchState].symbol)]
            let literal = literalRanges[Int(literals.states[literalState].symbol)]
            let offsetValue = UInt32((1 &<< offsetBits) &+ bits.readBackward(offsetBits))
            let matchLength = UInt32(match.baseline &+ bits.readBackward(match.bits))
            let literalLength = UInt32(literal.baseline &+ bits.readBackward(literal.bits))
            items.append(
                ZstdSequence(literalLength: literalLength, matchLength: matchLength, offsetValue: offsetValue)
            )
        }
        try require(bits.position == 0, "bitstream")
        for (index, state) in [literalState, offsetState, matchState].enumerated() {
            fields[index].lastState = state
        }
    }

    /// Returns the bytes of `content` that no match covers.
    /// - Throws: if the sequences do not fit the content.
    func literals(in content: UnsafeRawBufferPointer) throws -> [UInt8] {
        guard let source = content.baseAddress else {
            try require(items.isEmpty, "sequence")
            return []
        }
        return try [UInt8](unsafeUninitializedCapacity: content.count + 1) { buffer, total in
            guard let target = UnsafeMutableRawPointer(buffer.baseAddress) else { return }
            var (position, count) = (0, 0)
            for item in items {
                let length = Int(item.literalLength)
                let end = position + length + Int(item.matchLength)
                try require(end <= content.count && item.matchLength >= 3 && item.offsetValue > 0, "sequence")
                if length <= 16, position + 16 <= content.count {
                    (target + count).copyMemory(from: source + position, byteCount: 16)
                } else {
                    (target + count).copyMemory(from: source + position, byteCount: length)
                }
                (position, count) = (end, count + length)
            }
            (target + count).copyMemory(from: source + position, byteCount: content.count - position)
            total = count + content.count - position
        }
    }

    /// Returns the symbols of each field. The sequences must fit a block.
    func symbols() -> [[UInt8]] {
        @inline(__always) func symbols(_ field: Int, _ value: (ZstdSequence) -> UInt32) -> [UInt8] {
            let alphabet = SequenceAlphabet.all[field]
            return [UInt8](unsafeUninitializedCapacity: items.count) { buffer, count in
                for index in items.indices { buffer[index] = alphabet.symbol(of: value(items[index])) }
                count = items.count
            }
        }
        return [
            symbols(0) { $0.literalLength }, symbols(1) { $0.offsetValue }, symbols(2) { $0.matchLength },
        ]
    }

    /// - Parameter symbols: the result of `symbols()`. The tables must have them all.
    func encoded(_ symbols: [[UInt8]]) throws(WireError) -> [UInt8] {
        let count = items.count
        var output: [UInt8] =
            switch count {
            case ..<128: [UInt8(count)]
            case ..<0x7f00: [UInt8(count >> 8 + 128), UInt8(count & 255)]
            default: [255] + [UInt8](littleEndian: count - 0x7f00, bytes: 2)
            }
        guard count > 0 else { return output }
        output.append(fields.reduce(0) { ($0 | UInt8($1.mode.rawValue)) << 2 })
        for field in fields where field.mode == .rle || field.mode == .compressed {
            output += field.table?.encoded ?? []
        }
        let (literals, offsets, matches) = try tables()
        let (literalRanges, matchRanges) = (SequenceAlphabet.all[0].ranges, SequenceAlphabet.all[2].ranges)
        let (literalSymbols, offsetSymbols, matchSymbols) = (symbols[0], symbols[1], symbols[2])
        output += BitstreamWriter.bytes(capacity: 12 * count + 4) { writer in
            var (literalState, offsetState, matchState) = (
                fields[0].lastState, fields[1].lastState, fields[2].lastState
            )
            for index in (0..<count).reversed() {
                if index < count - 1 {
                    offsets.prepend(offsetSymbols[index], to: &offsetState, &writer)
                    matches.prepend(matchSymbols[index], to: &matchState, &writer)
                    literals.prepend(literalSymbols[index], to: &literalState, &writer)
                }
                let (item, offsetBits) = (items[index], Int(offsetSymbols[index]))
                let literal = literalRanges[Int(literalSymbols[index])]
                let match = matchRanges[Int(matchSymbols[index])]
                writer.write(Int(item.literalLength) &- literal.baseline, literal.bits)
                writer.add(Int(item.matchLength) &- match.baseline, match.bits)
                writer.write(Int(item.offsetValue) &- (1 &<< offsetBits), offsetBits)
            }
            writer.add(matchState, matches.accuracy)
            writer.add(offsetState, offsets.accuracy)
            writer.add(literalState, literals.accuracy)
            writer.write(1, 1)
        }
        return output
    }
}
