import ChunkStore
import OCI
import PullThrough
import Support

extension ChunkStore {
    /// Parses a stored manifest within the memory budget. The result lists digests and gives no access to
    /// their content.
    /// - Returns: nil if the manifest is not stored.
    /// - Throws: `ManifestError`, or the store's error.
    package func parsedManifest(_ digest: Digest) async throws -> Manifest? {
        try await object(digest)?.parsedManifest()
    }

    /// Like `parsedManifest`, but only for a small manifest, and without counting an access.
    package func peekManifest(_ digest: Digest) async throws -> Manifest? {
        try await peek(digest).map { try Manifest(parsing: $0) }
    }
}

extension StoredObject {
    /// - Throws: `ManifestError`, or the store's error.
    package func parsedManifest() async throws -> Manifest {
        try await MemoryBudget.parsing.run(inputSize: size) {
            try Manifest(parsing: try await wholeBytes(atMost: Manifest.limit))
        }
    }
}
