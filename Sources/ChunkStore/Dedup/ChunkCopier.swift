import Deflate
import Support

/// Copies a blob's chunks into packs during deduplication, skipping those that are already there.
struct ChunkCopier: Sendable {
    /// Bytes of chunks appended per index writer operation.
    private static let batchBytes = 4 << 20
    private static let batchCount = 512
    /// One in this many missing chunks is encoded to estimate the size of all of them.
    private static let sampled = 8

    let index: StoreIndex
    let space: SpaceAccount
    let chunkReader: ChunkReader
    let thread: BlockingPool
    let cuts: [Range<Int64>]
    /// The bytes that the ranges in `cuts` refer to.
    let content: any BlobSource
    let isLayer: Bool
    let deltaBase: SimilarChunks?
    /// Receives the size of each read; returning false stops the copy.
    let pace: @Sendable (Int) -> Bool

    struct Copied: Sendable {
        /// The chunk number of each cut.
        var numbers: [Int64] = []
        /// The numbers of those chunks' delta bases.
        var bases: Set<Int64> = []
        /// Bytes that were added to packs.
        var bytes: Int64 = 0
    }

    enum Outcome: Sendable {
        case done(Copied)
        case stopped
        /// A delta base was removed in the meantime. The caller retries after deleting the unused chunks.
        case chunksWent
    }

    /// Returns the total size of the distinct chunks missing from packs, reduced by the estimated saving from
    /// deltas, or nil if stopped. Blocks.
    func missing() throws -> Int64? {
        try index.readers.readHere { connection in
            let packer = ChunkPacker(isLayer: isLayer, deltaBase, chunkReader)
            var seen: Set<ChunkID> = []
            var (bytes, count) = (Int64(0), 0)
            // The sample's encoded size with and without deltas.
            var (packed, standalone) = (1, 1)
            for cut in cuts {
                let chunk = try content.read(cut)
                let id = ChunkID(of: chunk)
                guard pace(cut.count) else { return nil }
                guard seen.insert(id).inserted, try connection.chunk(id) == nil else { continue }
                bytes += Int64(cut.count)
                if deltaBase != nil, count % Self.sampled == 0 {
                    let record = try packer.pack(chunk, id, at: cut.lowerBound, with: connection)
                    packed += record.record.count
                    standalone += record.standaloneSize
                }
                count += 1
            }
            return Int64(Double(bytes) * Double(packed) / Double(standalone))
        }
    }

    /// Appends the chunks that are missing from packs.
    func copy() async throws -> Outcome {
        var copied = Copied()
        let packer = ChunkPacker(isLayer: isLayer, deltaBase, chunkReader)
        while copied.numbers.count < cuts.count {
            let start = copied.numbers.count
            guard let batch = try await thread.run({ try self.batch(cuts[start...], packer) }) else {
                return .stopped
            }
            if batch.isOutdated { return .chunksWent }
            let room = Int64(batch.bytes)
            guard try await thread.run({ try self.space.fits(room) }) else { throw StoreError.noSpace }
            copied.numbers += try await append(batch)
            copied.bases.formUnion(batch.bases)
            copied.bytes += room
        }
        return .done(copied)
    }

    private struct Batch: Sendable {
        /// For each chunk in the batch: its ID, and its index in `records` if it is missing from packs.
        var chunks: [(id: ChunkID, known: Int64?, record: Int?)] = []
        var records: [[UInt8]] = []
        var bases: Set<Int64> = []
        var bytes = 0
        /// Whether a stored chunk is a delta whose base is missing or has itself become a delta. A failed
        /// deduplication can leave such chunks behind.
        var isOutdated = false
    }

    /// Reads the next batch of chunks. Returns nil if stopped. Blocks.
    private func batch(_ cuts: ArraySlice<Range<Int64>>, _ packer: ChunkPacker) throws -> Batch? {
        try index.readers.readHere { connection in
            var batch = Batch()
            var fresh: [ChunkID: Int] = [:]
            for cut in cuts {
                guard batch.bytes < Self.batchBytes, batch.chunks.count < Self.batchCount else { break }
                let bytes = try content.read(cut)
                guard pace(bytes.count) else { return nil }
                let id = ChunkID(of: bytes)
                if let location = fresh[id] {
                    batch.chunks.append((id, nil, location))
                } else if let row = try connection.chunk(id) {
                    batch.chunks.append((id, row.number, nil))
                    // Any kind of blob can share a chunk that was stored as a delta for a layer.
                    for base in try chunkReader.bases(ofChunkAt: row.record)?.ids ?? [] {
                        if let row = try connection.chunk(base), try isKeptAsItIs(row, batch) {
                            batch.bases.insert(row.number)
                        } else {
                            batch.isOutdated = true
                        }
                    }
                } else {
                    let packed = try packer.pack(bytes, id, at: cut.lowerBound, with: connection)
                    fresh[id] = batch.records.count
                    batch.chunks.append((id, nil, batch.records.count))
                    batch.records.append(packed.record)
                    batch.bases.formUnion(packed.bases)
                    batch.bytes += packed.record.count
                }
            }
            return batch
        }
    }

    private func isKeptAsItIs(_ base: ChunkRow, _ batch: Batch) throws -> Bool {
        if batch.bases.contains(base.number) { return true }
        return try chunkReader.bases(ofChunkAt: base.record)?.ids.isEmpty ?? true
    }

    private func append(_ batch: Batch) async throws -> [Int64] {
        if batch.records.isEmpty { return batch.chunks.compactMap(\.known) }
        return try await index.writer.perform(
            cost: batch.bytes,
            prepare: { stage in try batch.records.map { try stage.append($0) } },
            apply: { stage, locations in
                if !batch.bases.isEmpty { try Schema.allow(.deltas, in: stage.connection) }
                return try batch.chunks.map { chunk in
                    if let known = chunk.known { return known }
                    guard let record = chunk.record else { throw StoreError.closed }
                    return try stage.connection.insertChunk(chunk.id, at: locations[record])
                }
            })
    }
}
