/// Writes deflate blocks, choosing the same block types as Go's encoder (1.1 to 1.26).
struct GoBlockWriter {
    private static let longestStored = 65_535

    var sink = BitWriter()
    private var literals = PrefixCode(symbols: DeflateTables.literalSymbols)
    private var distances = PrefixCode(symbols: DeflateTables.distanceSymbols)
    private var lengths = PrefixCode(symbols: 19)
    private var counts = SymbolCounts()
    private var header = CodeHeader()

    /// Writes a stored, fixed or dynamic block, whichever is smallest.
    /// - Parameter uncompressed: The bytes that the tokens encode, or nil if they have left the encoder's
    ///   window.
    mutating func write(_ tokens: [DeflateToken], uncompressed: UnsafeBufferPointer<UInt8>?) {
        counts.count(tokens)
        counts.useDistance()
        let fixed = counts.fixedSize
        let dynamic = findCodes() + counts.furtherBits
        if let uncompressed, uncompressed.count <= Self.longestStored,
            (uncompressed.count + 5) * 8 < min(fixed, dynamic)
        {
            return sink.store(uncompressed)
        }
        if dynamic < fixed { return writeDynamic(tokens) }
        sink.writeFixedBlock(tokens)
    }

    /// Writes a dynamic block, unless a stored block is about as small.
    mutating func writeDynamic(_ tokens: [DeflateToken], uncompressed: UnsafeBufferPointer<UInt8>) {
        counts.count(tokens)
        counts.useDistance()
        let size = findCodes()
        if (uncompressed.count + 5) * 8 < size + size >> 4 { return sink.store(uncompressed) }
        writeDynamic(tokens)
    }

    /// Writes a block that contains only literals.
    mutating func writeLiterals(_ uncompressed: UnsafeBufferPointer<UInt8>) {
        counts.count(uncompressed)
        counts.useDistance()
        let size = findCodes()
        if (uncompressed.count + 5) * 8 < size + size >> 4 { return sink.store(uncompressed) }
        sink.write(header, lengths.table, listed: counts.listed)
        sink.write(literals: uncompressed, literals.table)
        sink.write(DeflateTables.endOfBlock, literals.table)
    }

    /// - Returns: The size of the block in bits, excluding extra bits.
    private mutating func findCodes() -> Int {
        literals.assign(counts.literals, limit: 15)
        distances.assign(counts.distances, limit: 15)
        let listed = counts.listed
        header.describe(
            literals.table.lengths[..<listed.literals] + distances.table.lengths[..<listed.distances])
        lengths.assign(header.counts, limit: 7)
        return header.size(lengths.table) + literals.table.size(counts.literals)
            + distances.table.size(counts.distances)
    }

    private mutating func writeDynamic(_ tokens: [DeflateToken]) {
        sink.write(header, lengths.table, listed: counts.listed)
        sink.write(tokens, literals.table, distances.table)
        sink.write(DeflateTables.endOfBlock, literals.table)
    }
}

extension CodeHeader {
    /// Run-length encodes the lengths of both codes. A run may continue from one code into the other.
    mutating func describe(_ codes: some Sequence<UInt8>) {
        clear()
        var (run, value) = (0, UInt8(255))
        for length in codes {
            if length == value {
                run += 1
            } else {
                add(value, times: run)
                (run, value) = (1, length)
            }
        }
        add(value, times: run)
    }

    private mutating func add(_ length: UInt8, times: Int) {
        guard times > 0 else { return }
        var left = times
        if length != 0 {
            put(length)
            left -= 1
            while left >= 3 {
                let run = min(left, 6)
                put(16, run - 3)
                left -= run
            }
        } else {
            while left >= 11 {
                let run = min(left, 138)
                put(18, run - 11)
                left -= run
            }
            if left >= 3 {
                put(17, left - 3)
                left = 0
            }
        }
        for _ in 0..<left { put(length) }
    }
}
