import Support
import Synchronization

/// Verifies blob files before they are served, whole or piece by piece. Concurrent requests share the work.
final class FileVerifier: Sendable {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let cache: HotCache
    private let blobWriter: BlobWriter
    private let ingests: IngestManager
    private let comparisons = Mutex<[Digest: FileVerification]>([:])
    /// The files that are partly verified. The limit is in pieces, each of which takes about 100 bytes.
    private let partlyVerified = Mutex(SieveCache<Digest, VerifiedPieces>(limit: 128 << 10))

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

    /// Returns a verification that reads only the pieces that are asked for, or nil if the blob has no states yet.
    /// - Parameter version: the digest's change count from before the file was looked up.
    func comparePieces(_ row: BlobRow, _ file: OpenFile, version: UInt32) async throws -> FileVerification? {
        guard let pieces = try await pieces(of: row, file, version) else { return nil }
        let source = FileBlobSource(digest: row.digest, size: row.size, file: file, files: environment.files)
        let isProven = Atomic(false)
        return FileVerification(file) { [self] range in
            if isProven.load(ordering: .relaxed) { return true }
            let isIntact = await pieces.verify(range, of: source, on: environment.workers)
            if isIntact, !pieces.isComplete { return true }
            let isFirst = partlyVerified.withLock {
                $0.peek(row.digest) === pieces && $0.remove(row.digest) != nil
            }
            if isIntact, isFirst {
                let object = StoredObject(digest: row.digest, size: row.size, body: .file(file))
                cache.fill(cache.cached(object, stamp: pieces.stamp), version: version)
            }
            // The states may be at fault, so only the digest can condemn the file.
            if !isIntact, await !compareAgain(row, file) { return false }
            isProven.store(true, ordering: .relaxed)
            return true
        }
    }

    /// Verifies a whole file regardless of earlier results.
    private func compareAgain(_ row: BlobRow, _ file: OpenFile) async -> Bool {
        cache.markSuspect(row.digest)
        let comparison = compare(row, file, version: cache.version(of: row.digest))
        // A running verification may be that of the file's replacement.
        return await comparison.passes() && comparison.file.stamp == file.stamp
    }

    private func pieces(of row: BlobRow, _ file: OpenFile, _ version: UInt32) async throws -> VerifiedPieces?
    {
        let stamp = file.stamp
        let now = environment.clock.milliseconds()
        let isValid = { (pieces: VerifiedPieces) in
            pieces.stamp == stamp && pieces.version == version
                && (0..<VerifiedFile.lifetime).contains(now - pieces.began)
        }
        if let known = partlyVerified.withLock({ $0.value(for: row.digest) }), isValid(known) { return known }
        guard let states = try await index.readers.read({ try $0.pieceStates(of: row) }) else { return nil }
        return partlyVerified.withLock { known in
            if let other = known.peek(row.digest), isValid(other) { return other }
            let pieces = VerifiedPieces(states, stamp: stamp, version: version, began: now)
            _ = known.insert(pieces, for: row.digest, cost: min(states.ends.count, 32 << 10))
            return pieces
        }
    }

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
        if cache.verifiedRecently(object, file) != nil { return .sound() }
        let stamp = file.stamp
        let result: BlobCheckResult
        do {
            result = try await hash(
                FileBlobSource(digest: row.digest, size: row.size, file: file, files: environment.files)
            ).result(for: row)
        } catch StoreError.damaged(_, let reason) {
            result = .damaged(reason)
        }
        if case .sound(let states) = result {
            // The readers do not wait for the commit.
            if let states { Task { await index.repair(states, of: row) } }
            cache.fill(cache.cached(object, stamp: stamp), version: version)
        }
        guard case .damaged(let what) = result else { return result }
        // The blob may have been removed and stored again in the meantime.
        let now = try await index.readers.read { try $0.blob(row.digest) }
        guard let now, now.id == row.id, now.location == .file else { return .changed }
        // Its replacement may even have the same ID.
        let isReplaced = try? await environment.workers.run { [environment] in
            try environment.files.open(environment.layout.blob(row.digest), .read).stamp != file.stamp
        }
        if isReplaced == true { return .changed }
        try await blobWriter.dropDamaged(row.digest, what)
        return .damaged(what)
    }

    private func hash(_ source: FileBlobSource) async throws -> PieceHasher {
        var hasher = PieceHasher(source.digest.algorithm)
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
        return hasher
    }
}
