import Support

@testable import ChunkStore

extension ChunkStore {
    /// Returns the stored layer that the index of files ranks as the closest to a recipe, as deduplication uses it.
    func closestLayer(to recipe: Recipe) async throws -> Digest? {
        let chunkIndexer = maintenance.chunkIndexer
        return try await index.readers.read { connection in
            let files = RecipeFile.of(recipe)
            return try chunkIndexer.filesHere(named: files.map(\.name)).filter {
                try connection.blob($0.digest) != nil
            }
            .max { (files.fit($0.locations), $0.row) < (files.fit($1.locations), $1.row) }?.digest
        }
    }
}
