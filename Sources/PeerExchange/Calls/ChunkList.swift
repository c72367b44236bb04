internal import ChunkStore
internal import Support

/// The wire encoding of a list of chunks: in request order, with an empty entry for each chunk that is not
/// served.
package enum ChunkList {
    /// The maximum total size of the chunks in one reply, in bytes.
    package static let byteLimit = 1 << 20

    static func encode(_ chunks: [[UInt8]?]) -> [UInt8] {
        var writer = WireWriter()
        var left = byteLimit
        for chunk in chunks {
            let chunk = chunk ?? []
            left -= chunk.count
            writer.writeBlock(left >= 0 ? chunk : [])
        }
        return writer.bytes
    }

    static func decode(_ bytes: [UInt8], count: Int) throws(WireError) -> [[UInt8]] {
        var reader = WireReader(bytes)
        var chunks: [[UInt8]] = []
        for _ in 0..<count {
            chunks.append(Array(try reader.readBlock(limit: 2 * Recipe.maximumChunkLength)))
        }
        return chunks
    }
}
