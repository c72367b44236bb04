/// Encodes and decodes a recipe's chunk table: all names, then all lengths.
///
/// Each chunk number is written relative to the previous number plus one, so consecutively appended chunks
/// cost one zero byte each.
enum ChunkTableCodec {
    private enum Naming: UInt8 {
        case number = 1
        case id = 2
    }

    static func encode(_ chunks: [ChunkReference], into bytes: inout [UInt8]) {
        bytes.append(varint: Int64(chunks.count))
        guard let first = chunks.first else { return }
        switch first.name {
        case .number:
            bytes.append(Naming.number.rawValue)
            var expected: Int64 = 0
            for chunk in chunks {
                guard case .number(let number) = chunk.name else { preconditionFailure("mixed chunk names") }
                bytes.append(signedVarint: number - expected)
                expected = number + 1
            }
        case .id:
            bytes.append(Naming.id.rawValue)
            for chunk in chunks {
                guard case .id(let id) = chunk.name else { preconditionFailure("mixed chunk names") }
                bytes.append(contentsOf: id.bytes)
            }
        }
        for chunk in chunks { bytes.append(varint: Int64(chunk.length)) }
    }

    /// - Parameter allowsNumbers: whether to accept chunk numbers, which are valid only in the store that
    ///   wrote them.
    static func decode(
        from reader: inout BoundedReader, allowsNumbers: Bool = true
    ) throws(RecipeError) -> [ChunkReference] {
        let count = try reader.count(bytesEach: 2, of: "chunks")
        guard count > 0 else { return [] }
        let code = try reader.byte()
        guard let naming = Naming(rawValue: code) else { throw .unknownChunkNaming(code) }
        guard allowsNumbers || naming == .id else {
            throw .malformed("it uses the internal chunk numbers of another store")
        }
        var chunks: [ChunkReference] = []
        chunks.reserveCapacity(count)
        var expected: Int64 = 0
        for _ in 0..<count {
            switch naming {
            case .number:
                let (number, overflow) = expected.addingReportingOverflow(try reader.signedVarint())
                guard !overflow, (1...(1 << 48)).contains(number) else {
                    throw .malformed("invalid chunk number")
                }
                chunks.append(ChunkReference(name: .number(number), length: 0))
                expected = number + 1
            case .id:
                guard let id = ChunkID(try reader.readBytes(ChunkID.byteCount)) else {
                    throw .malformed("invalid chunk ID")
                }
                chunks.append(ChunkReference(name: .id(id), length: 0))
            }
        }
        for index in chunks.indices {
            let bounds = 1...Int64(Recipe.maximumChunkLength)
            chunks[index].length = Int(try reader.varint(in: bounds, "a chunk's length"))
        }
        return chunks
    }
}
