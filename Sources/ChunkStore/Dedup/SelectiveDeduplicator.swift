import Support

/// Deduplicates blobs in the background, if `DeduplicationPolicy` finds that worthwhile.
struct SelectiveDeduplicator: Sendable {
    let environment: StoreEnvironment
    let index: StoreIndex
    let blobReader: BlobReader
    let blobWriter: BlobWriter
    let chunkIndexer: ChunkIndexer
    let deduplicator: Deduplicator
    let thread: BlockingPool
    let turns: BlobTurns

    var throttle: Throttle { turns.throttle }

    /// Indexes the blobs that are not indexed yet. The policy sees only the similarities between indexed blobs.
    func indexChunks(of rows: [BlobRow]) async throws {
        for row in rows where !throttle.isStopped {
            try Task.checkCancellation()
            do {
                try await turns.runInterruptibly { try await chunkIndexer.indexChunks(row.digest, pace: $0) }
            } catch StoreError.damaged(_, let what) {
                try await blobWriter.dropDamaged(row.digest, what)
            }
        }
    }

    /// Deduplicates an indexed blob.
    /// - Parameter isCandidate: whether another whole blob may be deduplicated next, and share this blob's chunks.
    func deduplicate(
        _ row: BlobRow, for reason: DeduplicationPolicy.Reason,
        isCandidate: @escaping @Sendable (BlobRow) -> Bool
    ) async throws -> DeduplicationOutcome {
        let pace = throttle
        let policy = DeduplicationPolicy(
            environment: environment, index: index, blobReader: blobReader, chunkIndexer: chunkIndexer,
            thread: thread, reason: reason, isCandidate: isCandidate, pace: { pace.spend($0) })
        return try await turns.run {
            guard try await chunkIndexer.indexingOutcome(of: row.digest) == .cut,
                let leastSaving = try await policy.leastSaving(row)
            else { return .notWorthwhile }
            return try await deduplicate(row, leastSaving: leastSaving)
        }
    }

    private func deduplicate(
        _ row: BlobRow, leastSaving: DeduplicationThreshold
    ) async throws -> DeduplicationOutcome {
        let pace = throttle
        do {
            let outcome = try await deduplicator.deduplicate(
                row.digest, leastSaving: leastSaving, pace: { pace.spend($0) })
            switch outcome {
            case .deduplicated: try await chunkIndexer.recordDeduplicated(row.digest)
            case .refused(.irreproducible(let reason)):
                try await chunkIndexer.record(ChunkIndexingOutcome(reason), of: row.digest)
                blobWriter.events.send(.irreproducible(row.digest, reason))
            default: break
            }
            return outcome
        } catch StoreError.damaged(_, let what) {
            try await blobWriter.dropDamaged(row.digest, what)
            return .notAFile
        }
    }
}
