import Support

/// The choices that an encoder made for one block. With the block's content, they determine its bytes.
struct Block {
    enum Kind: Int { case raw, rle, compressed }

    static let sizeLimit = 128 << 10

    var kind = Kind.raw
    var isLast = false
    var literals = LiteralsSection()
    var sequences = SequencesSection()
}

/// The format of a block's literals (RFC 8878, section 3.1.1.3.1). The literals themselves follow from the content.
struct LiteralsSection {
    enum Kind: Int { case raw, rle, compressed, treeless }

    var kind = Kind.raw
    var sizeFormat = 0
    /// The table that this section defines, or else the previous one.
    var table: HuffmanTable?

    /// The number of bits of each size in the header of a Huffman-coded section.
    private var sizeWidth: Int { 6 + 4 * max(1, sizeFormat) }

    /// Replaces this section by that of the next block.
    mutating func read(from reader: inout WireReader) throws(WireError) {
        let first = Int(reader.rest.first ?? 0)
        (kind, sizeFormat) = (Kind(rawValue: first & 3) ?? .raw, first >> 2 & 3)
        if kind == .raw || kind == .rle {
            // The shortest header uses the upper bit of the format for the size.
            if sizeFormat == 2 { sizeFormat = 0 }
            let size = try reader.readLittleEndian(bytes: (sizeFormat + 3) / 2) >> (sizeFormat == 0 ? 3 : 4)
            _ = try reader.readBytes(kind == .raw ? size : 1)
        } else {
            let size = try reader.readLittleEndian(bytes: (sizeWidth + 2) / 4) >> (4 + sizeWidth)
            var body = WireReader(try reader.readBytes(size))
            if kind == .compressed { table = try HuffmanTable(from: &body) }
        }
    }

    func encoded(_ literals: [UInt8]) throws(WireError) -> [UInt8] {
        let format = kind.rawValue | sizeFormat << 2
        if kind == .raw || kind == .rle {
            let header = format | literals.count << (sizeFormat == 0 ? 3 : 4)
            return [UInt8](littleEndian: header, bytes: (sizeFormat + 3) / 2)
                + literals.prefix(kind == .raw ? literals.count : 1)
        }
        guard let table else { throw .malformed("a zstd block repeats a missing Huffman table") }
        var body = kind == .compressed ? table.encoded : []
        let count = sizeFormat == 0 ? 1 : 4
        let length = (literals.count + count - 1) / count
        let streams = (0..<count).map { table.stream(of: literals.dropFirst($0 * length).prefix(length)) }
        for stream in streams.dropLast() { body += [UInt8](littleEndian: stream.count, bytes: 2) }
        for stream in streams { body += stream }
        let header = format | literals.count << 4 | body.count << (4 + sizeWidth)
        return [UInt8](littleEndian: header, bytes: (sizeWidth + 2) / 4) + body
    }
}
