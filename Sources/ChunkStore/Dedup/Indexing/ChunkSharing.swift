/// What a blob shares with the other indexed blobs.
struct ChunkSharing: Sendable {
    /// For a layer, the bytes are scaled to its compressed size.
    let bytes: Int64
    let isLayer: Bool

    /// Returns nil if the blob's chunks are not indexed.
    init?(of blob: BlobRow, in database: ChunkLocationDatabase) throws {
        guard try database.indexingOutcome(of: blob.digest) == .cut else { return nil }
        let shared = try database.shared(of: blob.digest)
        let all = try database.length(of: blob.digest)
        isLayer = all > blob.size
        bytes = isLayer ? Int64(Double(shared) / Double(all) * Double(blob.size)) : shared
    }
}
