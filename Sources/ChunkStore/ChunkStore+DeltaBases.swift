import Deflate
import Support

/// Queries for computing and applying layer deltas.
extension ChunkStore {
    /// Returns blocking access to an object's bytes. For a deduplicated gzip layer, it also returns the uncompressed
    /// bytes, which are much faster to read.
    package func sources(of object: StoredObject) -> (blob: any BlobSource, uncompressed: (any BlobSource)?)?
    {
        switch object.body {
        case .bytes(let bytes): (MemoryBlobSource(bytes), nil)
        case .file(let file):
            (
                FileBlobSource(
                    digest: object.digest, size: object.size, file: file, files: environment.files), nil
            )
        case .recipe(let reader):
            (reader as? PackRecipeReader).map { (RecipeSource(reader: $0), $0.uncompressed) }
        }
    }

    /// Protects blobs from eviction while a delta needs them.
    package func lease(bases: [Digest]) -> BaseLease { BaseLease(bases, in: maintenance.evictor.deltas) }

    /// Lets eviction delete cached deltas. The store keeps a weak reference.
    package func setDeltaCache(_ cache: any EvictableDeltas) { maintenance.evictor.deltas.cache = cache }

    /// Opens a delta base without verifying it. Only a `BaseLease` protects it, because the layer that the delta builds
    /// may need its share of the capacity. A file stays readable after eviction.
    package func deltaBase(_ digest: Digest) async throws -> StoredObject? {
        guard let object = try await peekObject(digest, comparedUpTo: nil) else { return nil }
        guard case .file = object.body else { return object }
        // `OpenBlobs` does not track this descriptor. Opening fails if the blob was just deduplicated or removed.
        let file = try? await environment.pool.run { [environment] in
            try environment.files.open(environment.layout.blob(digest), .read)
        }
        return file.map { StoredObject(digest: digest, size: object.size, body: .file($0)) } ?? object
    }

    /// Returns the most recently learned references under a prefix, newest first. It considers at most 200,000 names,
    /// and does not count as an access.
    package func newestReferences(prefix: String, ofTypeOtherThan type: String, limit: Int) async throws
        -> [Reference]
    {
        await blobWriter.commitPendingWrites()
        return try await index.readers.read {
            try $0.newestReferences(prefix: prefix, ofTypeOtherThan: type, limit: limit)
        }
    }
}

private struct RecipeSource: BlobSource {
    let reader: PackRecipeReader

    var size: Int64 { reader.size }

    func read(_ range: Range<Int64>) throws -> [UInt8] { range.isEmpty ? [] : try reader.readHere(range) }
}
