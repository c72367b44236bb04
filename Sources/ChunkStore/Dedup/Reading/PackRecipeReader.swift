import Deflate
import Support
import Synchronization

/// Rebuilds ranges of a deduplicated blob from packs on demand.
final class PackRecipeReader: RecipeReader {
    let recipe: Recipe
    /// The bytes that the recipe's segments produce. For a layer, these are its expanded bytes.
    let open: SegmentSource
    /// The uncompressed bytes, if the blob is a compressed layer.
    let uncompressed: CollapsedSource?
    private let packed: RecompressingReader?
    private let chunkReader: ChunkReader
    private let use = Mutex<(queue: any RehydrationStarter, joined: Rehydration?)?>(nil)

    var size: Int64 { recipe.size }

    /// Looks up the chunks and opens their packs. Blocks.
    /// - Parameter runs: the recipe's chunks and their delta bases.
    /// - Throws: `StoreError.damaged` if a chunk or a pack is missing.
    convenience init(
        _ recipe: Recipe, in runs: ChunkRuns, with connection: SQLiteConnection, _ chunkReader: ChunkReader
    )
        throws
    {
        let chunks = try StoredChunks(of: recipe, chunkReader) { try connection.chunks(in: runs) }
        try self.init(recipe, chunks: chunks, chunkReader)
    }

    init(_ recipe: Recipe, chunks: StoredChunks, _ chunkReader: ChunkReader) throws {
        (self.recipe, self.chunkReader) = (recipe, chunkReader)
        let open = try SegmentSource(recipe, chunks: chunks)
        self.open = open
        let layer = Self.layer(recipe, open, chunkReader.runs)
        (uncompressed, packed) = (layer?.uncompressed, layer?.packed)
    }

    /// Creates a reader that shares the open packs of `other`, and the runs that it is recompressing.
    init(sharing other: PackRecipeReader) {
        recipe = other.recipe
        chunkReader = other.chunkReader
        open = other.open
        uncompressed = other.uncompressed
        packed = other.packed
    }

    /// Makes the first `read` start or join the blob's rehydration. Opening alone, as for a HEAD request, starts none.
    func rehydrateWhenRead(in queue: any RehydrationStarter) { use.withLock { $0 = (queue, nil) } }

    private func joinRehydration() -> Rehydration? {
        guard let known = use.withLock({ $0 }) else { return nil }
        let joined = known.joined ?? known.queue.join(self)
        use.withLock { $0?.joined = joined }
        return joined
    }

    /// Returns readers for a layer's uncompressed and compressed bytes.
    private static func layer(
        _ recipe: Recipe, _ open: SegmentSource, _ made: RecompressedRunCache
    ) -> (uncompressed: CollapsedSource, packed: RecompressingReader)? {
        guard let compression = recipe.compression else { return nil }
        let uncompressed = CollapsedSource(open, compression)
        return (
            uncompressed,
            RecompressingReader(
                compression, size: recipe.size, of: recipe.blob, made, uncompressed: uncompressed.read)
        )
    }

    func read(_ range: Range<Int64>) async throws -> [UInt8] {
        let environment = chunkReader.environment
        let rehydration = joinRehydration()
        if let file = rehydration?.file(containing: range),
            let bytes = try? await environment.pool.run({ try environment.files.read(range, of: file) }),
            bytes.count == range.count
        {
            return bytes
        }
        do {
            // Compression is slow and must not delay lookups.
            let threads = recipe.compression == nil ? environment.pool : environment.workers
            let reader = rehydration?.reader ?? self
            return try await threads.run { try reader.readHere(range, isAwaited: true) }
        } catch {
            // Wait for the removal, so that a retry does not find the corrupt blob.
            await chunkReader.recipes.opener?.damageIsDropped()
            throw error
        }
    }

    /// Like `read`, but on the calling thread, which must be allowed to block.
    /// - Parameter isAwaited: whether a client is waiting for this range and the following ones.
    func readHere(_ range: Range<Int64>, isAwaited: Bool = false) throws -> [UInt8] {
        precondition(range.lowerBound >= 0 && range.upperBound <= size, "\(range) is outside the blob")
        guard let packed else { return try open.read(range) }
        return try read(range, of: packed, ahead: isAwaited ? chunkReader.environment.workers : nil)
    }

    private func read(
        _ range: Range<Int64>, of packed: RecompressingReader, ahead helpers: BlockingPool? = nil
    ) throws -> [UInt8] {
        do { return try packed.read(range, ahead: helpers) } catch let mismatch as RecipeMismatch {
            throw StoreError.damaged(recipe.blob, what: mismatch.what)
        }
    }

    /// Hashes the rebuilt blob. `pace` receives the size of each read; if it returns false, the result is
    /// nil.
    func digest(pace: (Int) -> Bool) throws -> Digest? {
        var hasher = DigestHasher(recipe.blob.algorithm)
        // Use an empty cache: runs cached for earlier readers would not verify this recipe and its chunks.
        guard let packed = Self.layer(recipe, open, RecompressedRunCache())?.packed else {
            let isWhole = try open.eachPart { bytes in
                hasher.update(bytes)
                return pace(bytes.count)
            }
            return isWhole ? hasher.finalize() : nil
        }
        var location: Int64 = 0
        while location < size {
            let bytes = try read(location..<min(location + 256 << 10, size), of: packed)
            hasher.update(bytes)
            location += Int64(bytes.count)
            guard pace(bytes.count) else { return nil }
        }
        return hasher.finalize()
    }

    /// Returns the recipe in the form sent to peers, with every chunk named by its hash.
    func portableRecipe() throws(RecipeError) -> Recipe {
        try Recipe(
            blob: recipe.blob, size: recipe.size,
            chunks: zip(recipe.chunks, open.ids).map { ChunkReference(name: .id($1), length: $0.length) },
            entries: recipe.entries, segments: recipe.segments, compression: recipe.compression)
    }
}
