import Support

@testable import ChunkStore

extension ChunkStore {
    /// Records an access to a name or blob that was served without one of this store's hot lookups. Accesses
    /// are counted in memory and written to the index in batches.
    func touch(_ name: ReferenceName) { cache.touch(name) }
    func touch(_ digest: Digest) { cache.touch(digest) }

    /// Returns the object if it is in memory or its file is open. Counts as an access. Never blocks, so it is
    /// safe to call on an event loop.
    func hotObject(_ digest: Digest) -> StoredObject? {
        cache.object(digest)
    }

    /// Synchronizes the catalog with the index now.
    /// - Parameter comparing: if false, copies only the entries that are known to have changed.
    func copyNames(comparing: Bool = true) async throws {
        if comparing { index.catalog.compareAll() }
        try await index.catalog.copy()
    }

    /// Runs one round of the periodic background maintenance now, as on a node that indexes chunks.
    func keepUp() async {
        setSlowLink { true }
        await maintenance.round()
    }

    /// Runs one pass of the scrub now, without its limits.
    func scrub(skipsNew: Bool = false) async throws -> VerifyReport {
        try await maintenance.scrubber(on: environment.pool, recompresses: false)
            .walk(skipsNew: skipsNew, pace: { _ in true }, progress: { _, _ in })
    }

    /// Tries to free `bytes`, as a write does when it runs out of space.
    func reclaimSpace(for bytes: Int64) async -> Bool {
        await maintenance.evictor.reclaimSpace(for: bytes)
    }

    /// Returns the locations of a chunk within whole blobs.
    func locations(of chunk: ChunkID) async throws -> [(digest: Digest, offset: Int64, length: Int64)] {
        try await maintenance.chunkIndexer.locations(of: chunk)
    }

    /// Waits until the files orphaned by an earlier crash are deleted. Returns immediately after a clean
    /// shutdown.
    func recovered() async { await maintenance.sweeper.swept.wait() }
}
