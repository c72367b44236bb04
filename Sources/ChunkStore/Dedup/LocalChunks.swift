import Deflate
import Support
import Synchronization

/// Locates and reads the local copies of a list of chunks, in packs or in whole blobs.
package final class LocalChunks: Sendable {
    private enum Location: Sendable {
        case record(RecordLocation)
        /// A range of a blob. For a layer, it refers to the expanded bytes.
        case blob(Digest, Range<Int64>)
    }

    private let index: StoreIndex
    private let blobReader: BlobReader
    private let chunkReader: ChunkReader
    private let chunkIndexer: ChunkIndexer
    private let workers: BlockingPool
    private let locations: [ChunkID: Location]
    /// All requested chunks, in the order in which they are used.
    private let ids: [ChunkID]
    private struct ReadAhead {
        /// The index in `ids` of the first unread chunk.
        var next = 0
        /// The chunks read ahead, with their remaining uses.
        var chunks: [ChunkID: (bytes: [UInt8], uses: Int)] = [:]

        mutating func take(_ id: ChunkID) -> [UInt8]? {
            guard let chunk = chunks[id] else { return nil }
            chunks[id] = chunk.uses > 1 ? (chunk.bytes, chunk.uses - 1) : nil
            return chunk.bytes
        }
    }
    private let ahead = Mutex(ReadAhead())
    /// Chunks read per batch. Switching threads takes longer than reading one chunk.
    private static let atOnce = 64
    /// The blobs opened so far. A nil value marks an unreadable blob.
    private let sources = Mutex<[Digest: (any BlobSource)?]>([:])

    package func contains(_ id: ChunkID) -> Bool { locations[id] != nil }

    /// Looks up the chunks. Blocks.
    init(
        _ ids: [ChunkID], index: StoreIndex, blobReader: BlobReader, chunkReader: ChunkReader,
        chunkIndexer: ChunkIndexer, workers: BlockingPool
    ) throws {
        self.index = index
        self.blobReader = blobReader
        self.chunkReader = chunkReader
        self.chunkIndexer = chunkIndexer
        self.workers = workers
        self.ids = ids
        let found = chunkIndexer.placesHere(of: ids)
        // Prefer the blob that has the most chunks, because it is decompressed sequentially as they are read.
        var shares: [Digest: Int] = [:]
        for location in found.values.joined() { shares[location.digest, default: 0] += 1 }
        locations = try index.readers.readHere { connection in
            var locations: [ChunkID: Location] = [:]
            for id in ids where locations[id] == nil {
                if let chunk = try connection.chunk(id) {
                    locations[id] = .record(chunk.record)
                } else if let best = found[id]?.max(by: { shares[$0.digest] ?? 0 < shares[$1.digest] ?? 0 }) {
                    locations[id] = .blob(best.digest, best.offset..<best.offset + best.length)
                }
            }
            return locations
        }
    }

    /// Returns the verified bytes of a chunk, or nil if they are not, or no longer, available.
    package func bytes(_ id: ChunkID) async -> [UInt8]? {
        guard contains(id) else { return nil }
        if let bytes = ahead.withLock({ $0.take(id) }) { return bytes }
        var uses: [ChunkID: Int] = [:]
        let wanted = following(id).filter { id in
            uses[id, default: 0] += 1
            return uses[id] == 1
        }
        let read = try? await workers.run { wanted.map { try? self.read($0) } }
        return ahead.withLock { ahead in
            for (id, bytes) in zip(wanted, read ?? []) {
                ahead.chunks[id] = bytes.flatMap { bytes in uses[id].map { (bytes, $0) } }
            }
            return ahead.take(id)
        }
    }

    /// Returns `id` and the local chunks that are used after it.
    private func following(_ id: ChunkID) -> [ChunkID] {
        ahead.withLock { ahead in
            guard var index = ids[ahead.next...].firstIndex(of: id) else { return [id] }
            var cached: [ChunkID] = []
            while index < ids.count, cached.count < Self.atOnce {
                if contains(ids[index]) { cached.append(ids[index]) }
                index += 1
            }
            ahead.next = index
            ahead.chunks = [:]
            return cached
        }
    }

    /// Blocks.
    private func read(_ id: ChunkID) throws -> [UInt8]? {
        let bytes: [UInt8]?
        switch locations[id] {
        case .record(let location)?: bytes = try chunkReader.chunk(at: location)
        case .blob(let digest, let range)?: bytes = try source(digest)?.read(range)
        case nil: bytes = nil
        }
        return bytes.flatMap { ChunkID(of: $0) == id ? $0 : nil }
    }

    /// Blocks.
    private func source(_ digest: Digest) throws -> (any BlobSource)? {
        if let known = sources.withLock({ $0[digest] }) { return known }
        var source: (any BlobSource)?
        if let row = try index.readers.readHere({ try $0.blob(digest) }), row.location == .file {
            let opened = chunkIndexer.recipeHere(of: digest)?.opened ?? []
            source = try blobReader.source(of: row)?.unpacked(restarts: 1000, opening: opened)
        }
        sources.withLock { [source] in $0[digest] = .some(source) }
        return source
    }
}

extension BlobSource {
    /// Returns the bytes that chunk ranges refer to: the expanded bytes of a gzip blob, or the blob itself
    /// otherwise. Blocks.
    func unpacked(restarts: Int = .max, opening locations: [ExpandedRange] = []) throws -> any BlobSource {
        let beginning = try read(0..<min(size, Int64(GzipHeader.longest)))
        guard let header = GzipHeader(beginning) else { return self }
        let uncompressed = GzipSource(self, header: Array(beginning.prefix(header.count)), restarts: restarts)
        return locations.isEmpty ? uncompressed : ExpandedSource(uncompressed, opening: locations)
    }
}

/// The uncompressed or expanded bytes of a layer. Sequential reads are fastest.
package final class UncompressedLayer: Sendable {
    private let workers: BlockingPool
    private let read: @Sendable (Range<Int64>) throws -> [UInt8]
    /// Serializes readers, so that one does not rewind the stream in the middle of another's ranges.
    private let readLock = Mutex(())

    init(_ workers: BlockingPool, _ read: @escaping @Sendable (Range<Int64>) throws -> [UInt8]) {
        (self.workers, self.read) = (workers, read)
    }

    /// Returns the bytes of each range. Bytes that overlap the previous range are read and stored once.
    package func read(_ ranges: [Range<Int64>]) async throws -> [ArraySlice<UInt8>] {
        try await workers.run {
            try self.readLock.withLock { _ in
                var slices: [ArraySlice<UInt8>] = []
                for run in ranges.joinedRuns {
                    let bytes = run.range.isEmpty ? [] : try self.read(run.range)
                    for range in ranges[run.members] {
                        let start = Int(range.lowerBound - run.range.lowerBound)
                        slices.append(bytes[start..<start + range.count])
                    }
                }
                return slices
            }
        }
    }

    /// Reconstructs chunks that were received as deltas against this layer.
    /// - Returns: nil if any chunk does not match its hash.
    package func applied(
        _ deltas: [[UInt8]], _ chunks: [(id: ChunkID, length: Int, deltaBase: DeltaBaseRange)]
    ) async throws -> [[UInt8]]? {
        let previous = try await read(chunks.map(\.deltaBase.range))
        return try await workers.run {
            var applied: [[UInt8]] = []
            for ((delta, previous), chunk) in zip(zip(deltas, previous), chunks) {
                guard
                    let bytes = BinaryDelta.apply(
                        delta, to: previous, at: chunk.deltaBase.location, length: chunk.length),
                    ChunkID(of: bytes) == chunk.id
                else { return nil }
                applied.append(bytes)
            }
            return applied
        }
    }
}

/// The range of a base layer that is similar to a chunk of another layer.
package struct DeltaBaseRange: Hashable, Sendable {
    /// The range to search; empty if there is no similar data.
    package let range: Range<Int64>
    /// The offset within `range` at which the chunk's first byte is expected to match.
    package let location: Int

    package static let none = DeltaBaseRange(range: 0..<0, location: 0)

    package init(range: Range<Int64>, location: Int) { (self.range, self.location) = (range, location) }

    /// Creates the range around the same offset in the base layer's version of the file.
    /// - Parameters:
    ///   - offset: the chunk's offset in its own file.
    ///   - old: the range of the corresponding file in the base layer.
    init(at offset: Int64, _ length: Int, in old: Range<Int64>) {
        let from = min(old.lowerBound + offset, old.upperBound)
        let start = max(old.lowerBound, from - BinaryDelta.reach)
        let end = min(old.upperBound, from + Int64(length) + BinaryDelta.reach)
        (range, location) = (start..<end, Int(from - start))
    }
}

extension [Range<Int64>] {
    /// Merges consecutive ranges that overlap or touch. `members` holds the indices of the merged ranges.
    fileprivate var joinedRuns: [(range: Range<Int64>, members: Range<Int>)] {
        var runs: [(range: Range<Int64>, members: Range<Int>)] = []
        for (index, next) in enumerated() {
            if let last = runs.last, last.range.lowerBound <= next.lowerBound,
                next.lowerBound <= last.range.upperBound
            {
                let range = last.range.lowerBound..<Swift.max(last.range.upperBound, next.upperBound)
                runs[runs.count - 1] = (range, last.members.lowerBound..<index + 1)
            } else {
                runs.append((next, index..<index + 1))
            }
        }
        return runs
    }

    /// The number of bytes read for these ranges after merging.
    package var joinedCount: Int64 { joinedRuns.reduce(0) { $0 + Int64($1.range.count) } }
}

/// Delta bases for missing chunks: ranges of a stored layer that contain earlier versions of the same files.
package struct BaseLayerFiles: Sendable {
    package let layer: Digest
    /// The inner streams of the base layer that are expanded.
    package let opened: [ExpandedRange]
    package let locations: [ChunkID: DeltaBaseRange]
    /// The total size of the chunks in `locations`.
    package let covered: Int64
}
