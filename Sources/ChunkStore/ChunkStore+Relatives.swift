import Support

/// Queries that find the stored blobs which share chunks with a blob on another node.
extension ChunkStore {
    /// Returns the first 8 bytes of the IDs of up to 32 chunks, spread evenly over a blob. The result is empty if the
    /// blob's format is not chunked, or if the blob is large and not indexed yet.
    package func chunkSample(of digest: Digest) async -> [UInt64] {
        guard let holding = try? await index.readers.read({ try $0.blob(digest) }) else { return [] }
        var recipe = try? await environment.pool.run { [indexer = maintenance.chunkIndexer] in
            indexer.recipeHere(of: digest)
        }
        if recipe == nil, holding.location == .recipe || holding.size <= 16 << 20 {
            recipe = try? await portableRecipe(of: digest)
        }
        let chunks = recipe?.chunks ?? []
        let step = chunks.reduce(0) { $0 + $1.length } / 32 + 1
        var (sample, offset) = ([UInt64](), 0)
        for chunk in chunks {
            defer { offset += chunk.length }
            guard case .id(let id) = chunk.name, (offset + chunk.length) / step > offset / step else {
                continue
            }
            sample.append(id.bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
        }
        return sample
    }

    /// Returns up to 16 blobs that have chunks of a sample, whole or deduplicated. Those with the most come first.
    package func blobs(sharing sample: [UInt64]) async throws -> [Digest] {
        let ranges = Set(sample).map(ChunkID.range(withPrefix:))
        let hits = try await environment.pool.run { [index, indexer = maintenance.chunkIndexer] in
            var hits = try index.readers.readHere { try $0.deduplicatedBlobs(withChunksIn: ranges) }
            for digest in indexer.blobsHere(withChunksIn: ranges) { hits[digest, default: 0] += 1 }
            return hits
        }
        return hits.sorted { ($1.value, $0.key.hex) < ($0.value, $1.key.hex) }.prefix(16).map(\.key)
    }

    /// Returns up to 16 of the newest blobs that `blobs(sharing:)` cannot find, because they are not indexed yet or
    /// have a compression that the store does not reproduce.
    package func newestUnindexedBlobs(ofAtLeast size: Int64) async throws -> [Digest] {
        await blobWriter.commitPendingWrites()
        return try await environment.pool.run { [index, indexer = maintenance.chunkIndexer] in
            let newest = try index.readers.readHere { try $0.newestWholeBlobs(ofAtLeast: size) }
            return Array(indexer.unlistedHere(among: newest).prefix(16))
        }
    }
}

extension ChunkID {
    /// The lowest and the highest of a range of IDs.
    typealias Bounds = (first: [UInt8], last: [UInt8])

    fileprivate static func range(withPrefix prefix: UInt64) -> Bounds {
        let start = withUnsafeBytes(of: prefix.bigEndian, Array.init)
        return (start, start + [UInt8](repeating: 0xff, count: byteCount - start.count))
    }
}

extension SQLiteConnection {
    /// Counts how many of these chunks each blob uses. No index leads from a chunk to its blobs, so this scans the
    /// newest 20,000 recipes.
    fileprivate func deduplicatedBlobs(withChunksIn ranges: [ChunkID.Bounds]) throws -> [Digest: Int] {
        let numbers = try ranges.compactMap { range in
            try first(
                "SELECT number FROM chunks WHERE id BETWEEN ? AND ?", .blob(range.first), .blob(range.last)
            ) { $0.integer(0) }
        }
        guard !numbers.isEmpty else { return [:] }
        let counts = try all(
            """
            SELECT digest, runs FROM recipes JOIN blobs ON blobs.id = recipes.blob
            ORDER BY recipes.blob DESC LIMIT 20000
            """
        ) { row throws(StoreError) in
            let runs = ChunkRuns(json: row.text(1) ?? "").ranges
            return (try row.digest(0), numbers.count { number in runs.contains { $0.contains(number) } })
        }
        return Dictionary(counts.filter { $0.1 > 0 }) { first, _ in first }
    }

    /// Considers the newest 1,000 blobs.
    fileprivate func newestWholeBlobs(ofAtLeast size: Int64) throws -> [Digest] {
        try all(
            """
            SELECT digest FROM (SELECT id, digest, size, place FROM blobs ORDER BY id DESC LIMIT 1000)
            WHERE size >= ? AND place != ? ORDER BY id DESC
            """, .integer(size), .integer(BlobLocation.recipe.rawValue)
        ) { row throws(StoreError) in try row.digest(0) }
    }
}
