import Support

/// Reads recipes and chunks from packs.
final class ChunkReader: Sendable {
    let environment: StoreEnvironment
    let packFiles: PackFiles
    let recipes: RecipeHook
    let runs = RecompressedRunCache()

    init(environment: StoreEnvironment, packFiles: PackFiles, recipes: RecipeHook) {
        self.environment = environment
        self.packFiles = packFiles
        self.recipes = recipes
    }

    /// Reads and validates the recipe of a deduplicated blob. Blocks.
    /// - Returns: the recipe and the numbers of its chunks and their delta bases, or nil if the blob is no
    ///   longer deduplicated.
    /// - Throws: `StoreError.damaged` if the recipe is unusable.
    func recipe(of blob: BlobRow, with connection: SQLiteConnection) throws -> (
        recipe: Recipe, runs: ChunkRuns
    )? {
        for _ in 0..<8 {
            guard let row = try connection.recipe(blob: blob.id) else { return nil }
            // Compaction may delete the pack before it is opened, so look it up again.
            guard let record = try packFiles.bytesIfThere(row.record) else { continue }
            guard let (_, bytes) = PackRecord.decode(record) else {
                throw StoreError.damaged(
                    blob.digest,
                    what: "the chunk list needed to rebuild the deduplicated blob failed verification")
            }
            let recipe: Recipe
            do { recipe = try Recipe(decoding: bytes) } catch {
                throw StoreError.damaged(blob.digest, what: "\(error)")
            }
            guard recipe.blob == blob.digest, recipe.size == blob.size else {
                throw StoreError.damaged(
                    blob.digest,
                    what: "the chunk list stored to rebuild the deduplicated blob describes another blob")
            }
            return (recipe, row.runs)
        }
        throw StoreError.damaged(
            blob.digest,
            what: "the pack file with the chunk list needed to rebuild the deduplicated blob is missing")
    }

    /// Like `recipe`, but returns a reader that rebuilds the blob.
    func recipeReader(for blob: BlobRow, with connection: SQLiteConnection) throws -> PackRecipeReader? {
        try recipe(of: blob, with: connection).map {
            try PackRecipeReader($0.recipe, in: $0.runs, with: connection, self)
        }
    }

    /// Returns a stored chunk's delta bases and its length, or nil if the record is corrupt. Blocks.
    func bases(ofChunkAt location: RecordLocation) throws -> (ids: [ChunkID], length: Int)? {
        try packFiles.bytesIfThere(location.head).flatMap { DeltaRecord.bases($0[...]) }
    }
}

extension RecordLocation {
    /// The start of the record, which lists the chunk's delta bases.
    fileprivate var head: RecordLocation {
        RecordLocation(pack: pack, offset: offset, length: min(length, Int64(DeltaRecord.headCount)))
    }
}
