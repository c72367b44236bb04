import Support

/// Describes deflate blocks by how they differ from what `TokenPredictor` and zlib's choice of codes predict
/// (docs/bandwidth.md).
struct BlockCorrections {
    private static let lastFlag: UInt8 = 4
    private static let headerFlag: UInt8 = 8
    private static let headerLimit = 1024

    private var codes = ZlibBlockWriter()
    private lazy var tables = TokenPredictor.Tables()

    /// Returns nil if the corrections would take more than `budget` bytes.
    /// - Parameter bytes: the history, and from `start` on the bytes of the blocks.
    mutating func corrections(
        of blocks: [ParsedBlock], level: Int, _ bytes: UnsafeBufferPointer<UInt8>, from start: Int,
        budget: Int
    ) -> [UInt8]? {
        var predictor = TokenPredictor(level: level, bytes, from: start, tables)
        var writer = WireWriter()
        for block in blocks {
            let hasHeader = block.kind == .dynamic && block.header != codes.header(for: block.tokens)
            writer.write(
                UInt8(block.kind.rawValue) | (block.isLast ? Self.lastFlag : 0)
                    | (hasHeader ? Self.headerFlag : 0))
            if hasHeader { writer.writeBlock(block.header) }
            guard block.kind != .stored else {
                writer.writeNumber(block.length)
                predictor.skip(block.length)
                continue
            }
            writer.writeNumber(block.tokens.count)
            var correct = 0
            for token in block.tokens {
                if predictor.predict().value == token.value {
                    correct += 1
                } else {
                    writer.writeNumber(correct)
                    writer.writeNumber(token.isMatch ? token.lengthLess3 + 1 : 0)
                    if token.isMatch { writer.write(UInt16(token.distanceLess1)) }
                    guard writer.count <= budget else { return nil }
                    correct = 0
                }
                predictor.advance(over: token)
            }
            writer.writeNumber(correct)
        }
        return writer.count <= budget ? writer.bytes : nil
    }

    /// Writes the blocks that `corrections` describe.
    /// - Parameter bytes: the history, and from `start` on the bytes of the blocks.
    mutating func write(
        _ corrections: [UInt8], level: Int, _ bytes: UnsafeBufferPointer<UInt8>, from start: Int,
        to sink: inout BitWriter
    ) throws(WireError) {
        var predictor = TokenPredictor(level: level, bytes, from: start, tables)
        var reader = WireReader(corrections)
        while !reader.isAtEnd {
            let flags = try reader.read(UInt8.self)
            guard let kind = ParsedBlock.Kind(rawValue: Int(flags & 3)) else {
                throw .malformed("unknown deflate block type")
            }
            let isLast = flags & Self.lastFlag != 0
            let header = flags & Self.headerFlag == 0 ? nil : try reader.readBlock(limit: Self.headerLimit)
            let (start, room) = (predictor.position, bytes.count - predictor.position)
            let count = try reader.readCount(limit: kind == .stored ? min(room, 0xffff) : room)
            guard kind != .stored else {
                sink.store(UnsafeBufferPointer(rebasing: bytes[start..<start + count]), isLast: isLast)
                predictor.skip(count)
                continue
            }
            let tokens = try tokens(count, from: &reader, &predictor, bytes)
            if kind == .fixed {
                sink.writeFixedBlock(tokens, isLast: isLast)
            } else if let header {
                sink.write(isLast ? 5 : 4, 3)
                guard let codes = Self.copy(Array(header), to: &sink) else {
                    throw .malformed("invalid deflate block header")
                }
                sink.write(tokens, codes.literals, codes.distances)
                sink.write(DeflateTables.endOfBlock, codes.literals)
            } else {
                codes.writeDynamic(tokens, isLast: isLast, to: &sink)
            }
            if isLast { sink.align() }
        }
    }

    private static func copy(_ header: [UInt8], to sink: inout BitWriter) -> BlockCodes? {
        header.withUnsafeBufferPointer { bytes in
            var reader = BitReader(bytes: bytes)
            guard let codes = BlockCodes(from: &reader) else { return nil }
            sink.copy(reader.position, from: BitReader(bytes: bytes))
            return codes
        }
    }

    private func tokens(
        _ count: Int, from reader: inout WireReader, _ predictor: inout TokenPredictor,
        _ bytes: UnsafeBufferPointer<UInt8>
    ) throws(WireError) -> [DeflateToken] {
        var tokens: [DeflateToken] = []
        tokens.reserveCapacity(count)
        var correct = try reader.readCount(limit: count)
        while tokens.count < count {
            guard predictor.position < bytes.count else { throw .malformed("too many deflate tokens") }
            var token = predictor.predict()
            if correct > 0 {
                correct -= 1
            } else {
                let length = try reader.readCount(
                    limit: min(256, max(0, bytes.count - predictor.position - 2)))
                token =
                    length == 0
                    ? DeflateToken(literal: bytes[predictor.position])
                    : DeflateToken(
                        length: length + 2, distance: Int(try reader.read(UInt16.self) & 0x7fff) + 1)
                correct = try reader.readCount(limit: count)
            }
            tokens.append(token)
            predictor.advance(over: token)
        }
        return tokens
    }
}
