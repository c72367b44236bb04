import Support
import Synchronization

/// Verifies blob files against their digests before they are served. Concurrent requests share one run.
final class FileVerifier: Sendable {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let cache: HotCache
    private let blobWriter: BlobWriter
    private let ingests: IngestManager
    private let comparisons = Mutex<[Digest: FileVerification]>([:])

    init(
        environment: StoreEnvironment, index: StoreIndex, cache: HotCache, blobWriter: BlobWriter,
        ingests: IngestManager
    ) {
        self.environment = environment
        self.index = index
        self.cache = cache
        self.blobWriter = blobWriter
        self.ingests = ingests
    }

    /// Bytes read per step before the thread is yielded to other work.
    private static let stepSize: Int64 = 4 << 20

    /// Starts verifying a blob's file, or joins a running verification. An intact file is then cached, and a
    /// corrupt one is removed.
    /// - Parameter version: the digest's change count from before the file was looked up.
    func compare(_ row: BlobRow, _ file: OpenFile, version: UInt32) -> FileVerification {
        let (comparison, isNew) = comparisons.withLock { running in
            if let known = running[row.digest] { return (known, false) }
            let new = FileVerification(file)
            running[row.digest] = new
            return (new, true)
        }
        guard isNew else { return comparison }
        Task.detached {
            let result: Result<BlobCheckResult, any Error>
            do { result = .success(try await self.finding(row, file, version)) } catch {
                result = .failure(error)
            }
            // Remove the entry first, so that a new request sees the result in the cache or the index.
            _ = self.comparisons.withLock { $0.removeValue(forKey: row.digest) }
            comparison.end(result)
        }
        return comparison
    }

    private func finding(_ row: BlobRow, _ file: OpenFile, _ version: UInt32) async throws -> BlobCheckResult
    {
        let object = StoredObject(digest: row.digest, size: row.size, body: .file(file))
        // Another verification may have finished since the caller's lookup.
        if cache.verifiedRecently(object, file) != nil { return .sound }
        let modified = file.modified
        let what: String
        do {
            let found = try await digest(
                of: FileBlobSource(digest: row.digest, size: row.size, file: file, files: environment.files))
            if found == row.digest {
                cache.fill(cache.cached(object, modified: modified), version: version)
                return .sound
            }
            what = "its file has digest \(found)"
        } catch StoreError.damaged(_, let reason) {
            what = reason
        }
        // The blob may have been removed and stored again in the meantime.
        let now = try await index.readers.read { try $0.blob(row.digest) }
        guard let now, now.id == row.id, now.location == .file else { return .changed }
        try await blobWriter.dropDamaged(row.digest, what)
        return .damaged(what)
    }

    private func digest(of source: FileBlobSource) async throws -> Digest {
        var hasher = DigestHasher(source.digest.algorithm)
        var offset: Int64 = 0
        while offset < source.size {
            if ingests.registry.withLock({ $0.isClosed }) { throw StoreError.closed }
            let (before, range) = (hasher, offset..<min(source.size, offset + Self.stepSize))
            hasher = try await environment.workers.run {
                var hasher = before
                _ = try source.hash(range, into: &hasher)
                return hasher
            }
            offset = range.upperBound
        }
        return hasher.finalize()
    }
}
