/// Writes deflate blocks, choosing the same block types as zlib.
struct ZlibBlockWriter {
    var sink = BitWriter()
    private var literals = ZlibTree(symbols: DeflateTables.literalSymbols, limit: 15)
    private var distances = ZlibTree(symbols: DeflateTables.distanceSymbols, limit: 15)
    private var lengths = ZlibTree(symbols: 19, limit: 7)
    private var counts = SymbolCounts()
    private var header = CodeHeader()

    /// Writes a stored, fixed or dynamic block, whichever takes the fewest bytes. Ties go to the simpler
    /// type.
    /// - Parameter uncompressed: The bytes that the tokens encode, or nil if they have left the encoder's
    ///   window.
    mutating func write(_ tokens: [DeflateToken], uncompressed: UnsafeBufferPointer<UInt8>?, isLast: Bool) {
        findCodes(for: tokens)
        let codes = literals.table.size(counts.literals) + distances.table.size(counts.distances)
        let dynamic = (header.size(lengths.table) + codes + counts.furtherBits + 7) >> 3
        let fixed = (counts.fixedSize + 7) >> 3
        if let uncompressed, uncompressed.count + 4 <= min(dynamic, fixed) {
            sink.store(uncompressed, isLast: isLast)
        } else if fixed <= dynamic {
            sink.writeFixedBlock(tokens, isLast: isLast)
        } else {
            writeWithCodes(tokens, isLast: isLast)
        }
        if isLast { sink.align() }
    }

    /// Writes a dynamic block to another writer.
    mutating func writeDynamic(_ tokens: [DeflateToken], isLast: Bool, to other: inout BitWriter) {
        findCodes(for: tokens)
        swap(&sink, &other)
        writeWithCodes(tokens, isLast: isLast)
        swap(&sink, &other)
    }

    private mutating func writeWithCodes(_ tokens: [DeflateToken], isLast: Bool) {
        sink.write(header, lengths.table, listed: (literals.last + 1, distances.last + 1), isLast: isLast)
        sink.write(tokens, literals.table, distances.table)
        sink.write(DeflateTables.endOfBlock, literals.table)
    }

    /// Returns the description of the codes in a dynamic block with these tokens, padded with zeros.
    mutating func header(for tokens: [DeflateToken]) -> [UInt8] {
        findCodes(for: tokens)
        // The block's first three bits complete a byte, which is dropped.
        var bits = BitWriter(bits: 5)
        bits.write(header, lengths.table, listed: (literals.last + 1, distances.last + 1), isLast: false)
        bits.align()
        return Array(bits.drain().dropFirst())
    }

    private mutating func findCodes(for tokens: [DeflateToken]) {
        counts.count(tokens)
        literals.assign(counts.literals)
        distances.assign(counts.distances)
        header.clear()
        header.appendLengths(literals.table.lengths[...literals.last])
        header.appendLengths(distances.table.lengths[...distances.last])
        lengths.assign(header.counts)
    }
}

extension CodeHeader {
    /// Run-length encodes the lengths of a single code.
    fileprivate mutating func appendLengths(_ codes: ArraySlice<UInt8>) {
        var before: UInt8?
        var start = codes.startIndex
        while start < codes.endIndex {
            let length = codes[start]
            // A run that repeats the previous length is one shorter, because that length has already been
            // written.
            let longest = length == 0 ? 138 : length == before ? 6 : 7
            var count = 1
            while count < longest, start + count < codes.endIndex, codes[start + count] == length {
                count += 1
            }
            start += count
            if count < (length == 0 || length == before ? 3 : 4) {
                for _ in 0..<count { put(length) }
            } else if length != 0 {
                if length != before {
                    put(length)
                    count -= 1
                }
                put(16, count - 3)
            } else if count <= 10 {
                put(17, count - 3)
            } else {
                put(18, count - 11)
            }
            before = length
        }
    }
}
