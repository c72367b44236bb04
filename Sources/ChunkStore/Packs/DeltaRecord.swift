import Deflate
import Support

/// The record format of a chunk stored as a delta against a few other chunks, its *bases*
/// (Sources/ChunkStore/store-format.md). A base is never a delta, so decoding takes one step.
package enum DeltaRecord {
    static let mostBases = 4
    /// The number of leading bytes of a record that are enough to list its bases.
    static let headCount = PackRecord.headerCount(.sha256) + 1 + mostBases * ChunkID.byteCount

    /// - Parameters:
    ///   - delta: the `BinaryDelta` against the concatenated bases.
    ///   - location: the offset in the bases at which the chunk's first byte was expected to match.
    /// - Returns: nil if the delta saves too little.
    package static func encode(
        _ delta: [UInt8], of chunk: ChunkID, length: Int, from bases: [ChunkID], at location: Int,
        by deflate: DeflateBlock
    ) throws -> [UInt8]? {
        guard (1...mostBases).contains(bases.count), let packed = deflate.pack(delta) else { return nil }
        var payload = [UInt8(bases.count)] + bases.flatMap(\.bytes)
        payload.append(varint: Int64(location))
        payload.append(varint: Int64(delta.count))
        payload += packed
        guard payload.count < length else { return nil }
        return PackRecord.record(
            PackRecord.Header(
                digest: try Digest(.sha256, bytes: chunk.bytes), compressed: false, isDelta: true,
                storedCount: payload.count, count: length), payload)
    }

    /// Reads the bases of a chunk. A chunk that is not a delta has none.
    /// - Parameter record: the record's first `headCount` bytes, or all of a shorter record.
    /// - Returns: the bases and the chunk's length, or nil if the record is corrupt.
    static func bases(_ record: ArraySlice<UInt8>) -> (ids: [ChunkID], length: Int)? {
        guard let header = PackRecord.header(record) else { return nil }
        if !header.isDelta { return ([], header.count) }
        var reader = BoundedReader(record.dropFirst(PackRecord.headerCount(header.digest.algorithm)))
        return bases(from: &reader).map { ($0, header.count) }
    }

    private static func bases(from reader: inout BoundedReader) -> [ChunkID]? {
        guard let count = try? Int(reader.byte()), (1...mostBases).contains(count) else { return nil }
        var bases: [ChunkID] = []
        for _ in 0..<count {
            guard let id = (try? reader.readBytes(ChunkID.byteCount)).flatMap({ ChunkID($0) }) else {
                return nil
            }
            bases.append(id)
        }
        return bases
    }

    /// Decodes a complete record, delta or not, and verifies the chunk against its hash.
    /// - Parameter base: returns the bytes of a base, or nil if it is unavailable.
    /// - Returns: nil if any check fails.
    package static func decode(
        _ record: [UInt8], base: (ChunkID) throws -> [UInt8]?
    ) rethrows -> (digest: Digest, bytes: [UInt8])? {
        guard let header = PackRecord.header(record[...]), header.isDelta else {
            return PackRecord.decode(record)
        }
        guard record.count == header.recordCount else { return nil }
        var reader = BoundedReader(record[PackRecord.headerCount(header.digest.algorithm)...])
        guard let bases = bases(from: &reader) else { return nil }
        var previous: [UInt8] = []
        for id in bases {
            guard let bytes = try base(id) else { return nil }
            previous += bytes
        }
        // The list of runs is shorter than the chunk.
        let longest = Int64(header.count) * 2 + 64
        guard let location = try? reader.varint(in: 0...Int64(previous.count), "an offset"),
            let length = try? reader.varint(in: 0...longest, "a delta length"),
            let packed = try? reader.readBytes(reader.remaining),
            let delta = packed.withUnsafeBytes({ DeflateBlock.unpack($0, length: Int(length)) }),
            let bytes = BinaryDelta.apply(
                delta, to: previous[...], at: Int(location), length: header.count),
            Digest(header.digest.algorithm, of: bytes) == header.digest
        else { return nil }
        return (header.digest, bytes)
    }
}
