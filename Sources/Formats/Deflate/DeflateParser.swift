/// Reads bits from bytes, least significant bit first. Reading beyond the end yields zeros and sets `isOverrun`.
struct BitReader {
    let bytes: UnsafeBufferPointer<UInt8>
    /// In bits.
    var position = 0

    var isOverrun: Bool { position > bytes.count * 8 }

    /// The next 57 bits or more.
    @inline(__always) var upcoming: UInt64 {
        let start = position >> 3
        var word: UInt64 = 0
        if start + 8 <= bytes.count {
            word =
                UnsafeRawBufferPointer(bytes).loadUnaligned(fromByteOffset: start, as: UInt64.self)
                .littleEndian
        } else if start < bytes.count {
            for byte in bytes[start...].reversed() { word = word << 8 | UInt64(byte) }
        }
        return word &>> UInt64(position & 7)
    }

    @inline(__always)
    mutating func read(_ count: Int) -> Int {
        defer { position += count }
        return Int(truncatingIfNeeded: upcoming & (1 &<< UInt64(count) &- 1))
    }
}

/// Maps the next bits of a stream to a symbol.
struct DecodingTable {
    /// Each entry is a symbol times 16, plus the length of its code; 0 for bits that begin no code.
    private let entries: [UInt16]

    /// - Precondition: A prefix code with these lengths exists.
    init(_ code: CodeTable) {
        var entries = [UInt16](repeating: 0, count: 1 << Int(code.lengths.max() ?? 0))
        for (symbol, length) in code.lengths.enumerated() where length > 0 {
            for index in stride(from: Int(code.codes[symbol]), to: entries.count, by: 1 << Int(length)) {
                entries[index] = UInt16(symbol << 4) | UInt16(length)
            }
        }
        self.entries = entries
    }

    @inline(__always)
    func read(from reader: inout BitReader) -> Int? {
        let entry = Int(entries[Int(truncatingIfNeeded: reader.upcoming) & (entries.count - 1)])
        reader.position += entry & 15
        return entry == 0 ? nil : entry >> 4
    }
}

/// The two prefix codes of a compressed block.
struct BlockCodes {
    static let fixed = BlockCodes(literals: FixedCodes.literals, distances: FixedCodes.distances)

    let literals: CodeTable
    let distances: CodeTable
}

extension BlockCodes {
    /// Reads the header of a dynamic block, after its first three bits (RFC 1951, 3.2.7).
    init?(from reader: inout BitReader) {
        let (literalCount, distanceCount) = (reader.read(5) + 257, reader.read(5) + 1)
        var codeLengths = [UInt8](repeating: 0, count: DeflateTables.lengthOrder.count)
        for symbol in DeflateTables.lengthOrder.prefix(reader.read(4) + 4) {
            codeLengths[symbol] = UInt8(reader.read(3))
        }
        guard literalCount <= DeflateTables.literalSymbols, distanceCount <= DeflateTables.distanceSymbols,
            let table = Self.code(codeLengths[...], symbols: codeLengths.count).map(DecodingTable.init)
        else { return nil }
        var lengths: [UInt8] = []
        while lengths.count < literalCount + distanceCount {
            switch (table.read(from: &reader), lengths.last) {
            case (16, let last?): lengths += repeatElement(last, count: 3 + reader.read(2))
            case (17, _): lengths += repeatElement(0, count: 3 + reader.read(3))
            case (18, _): lengths += repeatElement(0, count: 11 + reader.read(7))
            case (let length?, _) where length < 16: lengths.append(UInt8(length))
            default: return nil
            }
        }
        guard lengths.count == literalCount + distanceCount, !reader.isOverrun,
            let literals = Self.code(lengths[..<literalCount], symbols: DeflateTables.literalSymbols),
            let distances = Self.code(lengths[literalCount...], symbols: DeflateTables.distanceSymbols)
        else { return nil }
        self.init(literals: literals, distances: distances)
    }

    private static func code(_ lengths: ArraySlice<UInt8>, symbols: Int) -> CodeTable? {
        guard CodeTable.isPossible(lengths) else { return nil }
        var table = CodeTable(symbols: symbols)
        table.assign(Array(lengths) + repeatElement(0, count: symbols - lengths.count))
        return table
    }
}

/// A deflate block as it is in the stream. Writing it again yields the same bits.
struct ParsedBlock {
    enum Kind: Int { case stored, fixed, dynamic }

    let kind: Kind
    let isLast: Bool
    /// The bits that describe the codes of a dynamic block, padded with zeros.
    private(set) var header: [UInt8] = []
    private(set) var tokens: [DeflateToken] = []
    /// The number of uncompressed bytes.
    private(set) var length = 0

    /// Returns nil if the block is invalid, is incomplete, has more than `limit` uncompressed bytes, or uses padding or
    /// a length symbol that no encoder would write.
    init?(from reader: inout BitReader, limit: Int) {
        isLast = reader.read(1) == 1
        guard let kind = Kind(rawValue: reader.read(2)) else { return nil }
        self.kind = kind
        if kind == .stored {
            guard reader.read(-reader.position & 7) == 0 else { return nil }
            length = reader.read(16)
            guard reader.read(16) == length ^ 0xffff else { return nil }
            reader.position += length * 8
        } else {
            let start = reader
            guard let codes = kind == .fixed ? BlockCodes.fixed : BlockCodes(from: &reader) else {
                return nil
            }
            var copy = BitWriter()
            copy.copy(reader.position - start.position, from: start)
            copy.align()
            header = copy.drain()
            guard readTokens(codes, from: &reader, limit: limit) else { return nil }
        }
        if isLast, reader.read(-reader.position & 7) != 0 { return nil }
        guard !reader.isOverrun, length <= limit else { return nil }
    }

    private mutating func readTokens(_ codes: BlockCodes, from reader: inout BitReader, limit: Int) -> Bool {
        let (literals, distances) = (DecodingTable(codes.literals), DecodingTable(codes.distances))
        let (lengthBase, lengthBits) = (DeflateTables.lengthBase, DeflateTables.lengthBits)
        let (distanceBase, distanceBits) = (DeflateTables.distanceBase, DeflateTables.distanceBits)
        while length <= limit, let symbol = literals.read(from: &reader) {
            if symbol == DeflateTables.endOfBlock { return true }
            if symbol < DeflateTables.endOfBlock {
                tokens.append(DeflateToken(literal: UInt8(symbol)))
                length += 1
                continue
            }
            let slot = symbol - 257
            guard slot < lengthBase.count else { return false }
            let count = lengthBase[slot] + reader.read(Int(lengthBits[slot]))
            guard count < 258 || slot == lengthBase.count - 1, let far = distances.read(from: &reader),
                far < distanceBase.count
            else { return false }
            let distance = distanceBase[far] + reader.read(Int(distanceBits[far]))
            tokens.append(DeflateToken(length: count, distance: distance))
            length += count
        }
        return false
    }
}

extension BitWriter {
    /// Writes the next `count` bits of a reader.
    mutating func copy(_ count: Int, from reader: BitReader) {
        var reader = reader
        for done in stride(from: 0, to: count, by: 32) {
            let bits = min(32, count - done)
            write(UInt64(reader.read(bits)), bits)
        }
    }
}
