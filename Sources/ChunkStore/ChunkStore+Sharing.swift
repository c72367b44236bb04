import Deflate
import Support

/// Queries used to serve peers.
extension ChunkStore {
    /// Returns all references to a blob, in order. The result is empty if the blob is not stored.
    package func references(to digest: Digest) async throws -> [Reference] {
        await blobWriter.commitPendingWrites()
        return try await index.readers.read { connection in
            guard let row = try connection.blob(digest) else { return [] }
            return try connection.references(ofBlob: row.id)
        }
    }

    /// Returns at most `limit` references whose name starts with `prefix` and sorts bytewise after `name`,
    /// for paging without a long read transaction. Does not count as an access.
    package func references(prefix: String, after name: String, limit: Int) async throws -> [Reference] {
        await blobWriter.commitPendingWrites()
        return try await index.readers.read { try $0.references(prefix: prefix, after: name, limit: limit) }
    }

    /// Returns a blob's recipe with chunks named by hash. A whole blob may have to be chunked first, which
    /// reads all of it.
    /// - Returns: nil if the blob is not stored or its format is not chunked.
    /// - Throws: disk and index errors.
    package func portableRecipe(of digest: Digest) async throws -> Recipe? {
        guard let object = try await peekObject(digest) else { return nil }
        if case .recipe(let reader) = object.body {
            return try (reader as? PackRecipeReader)?.portableRecipe()
        }
        guard case .file(let file) = object.body, try await holding(digest)?.staysWhole == false else {
            return nil
        }
        let source = FileBlobSource(digest: digest, size: object.size, file: file, files: environment.files)
        let chunkIndexer = maintenance.chunkIndexer
        return try await environment.pool.run {
            if let known = chunkIndexer.recipeHere(of: digest) { return known }
            do {
                let plan = try Chunkers.plan(source, hashes: true)
                let names = try plan.chunkIDs(in: source).map(ChunkName.id)
                return try plan.recipe(blob: digest, names: names)
            } catch is ChunkingError {
                return nil
            }
        }
    }
}

extension Recipe {
    /// Returns each chunk's range in the blob, for a recipe whose chunks are named by hash.
    package func locations() throws(RecipeError) -> [ChunkID: Range<Int64>] {
        let layout = try RecipeLayout(chunks: chunks, entries: entries, segments: segments)
        var locations: [ChunkID: Range<Int64>] = [:]
        for (index, part) in layout.parts.enumerated() {
            guard case .chunk(let number) = part, case .id(let id) = chunks[number].name else { continue }
            locations[id] = layout.range(ofPart: index)
        }
        return locations
    }
}
