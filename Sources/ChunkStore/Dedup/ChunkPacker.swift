import Deflate
import Support

/// Encodes a blob's chunks as pack records.
// Unchecked: deduplication uses it for one batch at a time.
final class ChunkPacker: @unchecked Sendable {
    struct Packed {
        var record: [UInt8]
        /// The numbers of this chunk's delta bases.
        var bases: [Int64] = []
        /// The size that the record would have without delta encoding.
        var standaloneSize: Int
    }

    private let chunkReader: ChunkReader
    /// Nil for blobs other than layers, which may be read often.
    private let deflate: DeflateBlock?
    private let deltaBase: SimilarChunks?
    /// The delta base for the previous chunk's file. It is cached because the lookup is slow for a large
    /// file.
    private var latest: (range: Range<Int64>, bytes: DeltaBase)?

    init(isLayer: Bool, _ deltaBase: SimilarChunks?, _ chunkReader: ChunkReader) {
        deflate = isLayer ? DeflateBlock() : nil
        self.deltaBase = deltaBase
        self.chunkReader = chunkReader
    }

    /// - Parameter start: the chunk's offset in the uncompressed blob.
    func pack(
        _ bytes: [UInt8], _ id: ChunkID, at start: Int64, with connection: SQLiteConnection
    ) throws -> Packed {
        let digest = try Digest(.sha256, bytes: id.bytes)
        guard let deflate else {
            let record = PackRecord.encode(bytes, digest: digest)
            return Packed(record: record, standaloneSize: record.count)
        }
        let standalone = PackRecord.encode(bytes, digest: digest, by: deflate)
        // Reading a delta also reads its bases, so it must save at least a quarter.
        if let delta = try similarBase(at: start, connection)?.record(of: bytes, id, at: start, by: deflate),
            delta.record.count * 4 <= standalone.count * 3
        {
            return Packed(record: delta.record, bases: delta.bases, standaloneSize: standalone.count)
        }
        return Packed(record: standalone, standaloneSize: standalone.count)
    }

    private func similarBase(at location: Int64, _ connection: SQLiteConnection) throws -> DeltaBase? {
        if let latest, latest.range.contains(location) { return latest.bytes }
        guard let file = deltaBase?.file(at: location) else { return nil }
        let bytes = try DeltaBase(file, with: connection, chunkReader)
        latest = (file.range, bytes)
        return bytes
    }
}
