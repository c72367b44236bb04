import ChunkStore
import OCI
import Support

import struct FoundationEssentials.Date

/// Retention of blobs pushed for upstream registries. Each is kept until the manifests that list it are
/// delivered.
extension ChunkStore {
    /// Returns the digests that a stored manifest lists.
    package func listed(by manifest: Digest) async throws -> Set<Digest> {
        Set(try await parsedManifest(manifest)?.children.map(\.digest) ?? [])
    }

    /// Releases blobs that no queued push needs.
    package func releaseBlobs(_ blobs: [Digest], in repository: Repository) async throws {
        for case let name? in blobs.map(repository.pushName) { try await removeReference(name) }
    }

    /// Releases the blobs received up to `end`, except in repositories with pending pushes.
    package func releaseBlobs(from end: Date, butThoseOf waiting: Set<Repository>) async throws {
        for kept in try await references(prefix: PendingPush.blobPrefix) where kept.learned <= end {
            let rest = "\(Repository.prefix)\(kept.name.text.dropFirst(PendingPush.blobPrefix.count))"
            if let repository = RepositoryKey(rest)?.value, waiting.contains(repository) { continue }
            try await removeReference(kept.name)
        }
    }
}
