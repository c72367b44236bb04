import ChunkStore
import OCI
import PullThrough
import Support

extension ChunkStore {
    /// Parses a stored manifest within the memory budget. The result lists digests and gives no access to
    /// their content. Does not count as use.
    /// - Returns: nil if the manifest is not stored.
    /// - Throws: `ManifestError`, or the store's error.
    package func parsedManifest(_ digest: Digest) async throws -> Manifest? {
        try await peekObject(digest)?.parsedManifest()
    }

    /// Like `parsedManifest`, but outside the memory budget, because a writer that holds the budget may be waiting for
    /// eviction.
    func manifestForEviction(_ digest: Digest) async throws -> Manifest? {
        guard let object = try await peekObject(digest), object.size <= Manifest.limit else { return nil }
        return try Manifest(parsing: try await object.wholeBytes(atMost: Manifest.limit))
    }
}

extension StoredObject {
    /// - Throws: `ManifestError`, or the store's error.
    package func parsedManifest() async throws -> Manifest {
        guard size <= Manifest.limit else { throw ManifestError("it exceeds \(Manifest.limit >> 20) MiB") }
        return try await MemoryBudget.parsing.run(inputSize: size) {
            try Manifest(parsing: try await wholeBytes(atMost: Manifest.limit))
        }
    }
}
