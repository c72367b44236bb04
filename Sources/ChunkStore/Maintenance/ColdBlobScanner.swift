import Support
import Synchronization

/// Scans the blobs that have not been read for a long time, in batches, and deduplicates those for which it
/// saves space.
final class ColdBlobScanner: Sendable {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let blobReader: BlobReader
    private let blobWriter: BlobWriter
    private let chunkIndexer: ChunkIndexer
    private let deduplicator: Deduplicator
    private let thread: BlockingPool
    private let throttle: Throttle
    private let state = Mutex(State())

    private struct State {
        /// The last cold blob processed, or nil if a new pass over the cold blobs is due.
        var lastCold: BlobRow?
        /// Cold blobs that were open when the pass reached them. The set is bounded.
        var postponed: Set<Digest> = []
        /// Cold blobs that were sole copies when the pass reached them. The set is bounded; the next pass finds the
        /// rest.
        var soleCopies: Set<Digest> = []
        /// When the pass over the cold blobs began, in milliseconds since 1970.
        var coldWalkBegan: Int64 = 0
    }
    private static let postponedLimit = 4096
    private static let soleCopyLimit = 16_384
    /// The minimum time between two checks of a cold blob that stayed whole, in milliseconds. Similar blobs
    /// may have arrived, but checking reads the whole blob.
    private static let coldWalkInterval: Int64 = 86_400_000

    init(
        environment: StoreEnvironment, index: StoreIndex, blobReader: BlobReader, blobWriter: BlobWriter,
        chunkIndexer: ChunkIndexer, deduplicator: Deduplicator, thread: BlockingPool, throttle: Throttle
    ) {
        self.environment = environment
        self.index = index
        self.blobReader = blobReader
        self.blobWriter = blobWriter
        self.chunkIndexer = chunkIndexer
        self.deduplicator = deduplicator
        self.thread = thread
        self.throttle = throttle
    }

    /// Deduplicates the next batch of whole blobs that have not been read for a long time.
    func deduplicateNextBatch() async throws {
        for row in try await nextCold() where !throttle.isStopped {
            state.withLock { $0.lastCold = row }
            try await deduplicateOrPostpone(row)
        }
        let replicated = try await takeReplicated()
        // Retry postponed blobs now: the next pass starts only after a day, but most files are closed within
        // moments.
        for digest in state.withLock({ $0.postponed }).union(replicated) where !throttle.isStopped {
            state.withLock { _ = $0.postponed.remove(digest) }
            guard let row = try await index.readers.read({ try $0.blob(digest) }), row.location == .file,
                row.used < coldBefore
            else { continue }
            try await deduplicateOrPostpone(row)
        }
    }

    /// Returns the skipped sole copies that have a replica now, or that may be deduplicated for another reason.
    private func takeReplicated() async throws -> Set<Digest> {
        let includesAll = environment.configuration.deduplicatesSoleCopies
        let skipped = state.withLock { $0.soleCopies }.filter {
            includesAll || !environment.originals.isSoleCopy($0)
        }
        if skipped.isEmpty { return [] }
        let replicated = try await index.readers.read { connection in
            try skipped.filter { digest in
                try connection.blob(digest).map { try !connection.needsOwnFile($0, self.environment) } ?? true
            }
        }
        state.withLock { $0.soleCopies.subtract(replicated) }
        return replicated
    }

    private func deduplicateOrPostpone(_ row: BlobRow) async throws {
        if try await index.readers.read({ try $0.needsOwnFile(row, self.environment) }) {
            state.withLock { state in
                if state.soleCopies.count < Self.soleCopyLimit { state.soleCopies.insert(row.digest) }
            }
            return
        }
        let isOpen = blobReader.isInUse(row.digest)
        state.withLock { state in
            state.postponed.remove(row.digest)
            if isOpen, state.postponed.count < Self.postponedLimit { state.postponed.insert(row.digest) }
        }
        if !isOpen { _ = try await throttle.behind.locked { try await deduplicate(row) } }
    }

    private func nextCold() async throws -> [BlobRow] {
        let now = environment.clock.milliseconds()
        let before = coldBefore
        let last = state.withLock { $0.lastCold }
        let cold = try await index.readers.read { try $0.coldFiles(after: last, before: before, limit: 256) }
        state.withLock { state in
            if last == nil {
                state.coldWalkBegan = now
            } else if cold.isEmpty, now - state.coldWalkBegan >= Self.coldWalkInterval {
                state.lastCold = nil
            }
        }
        return cold
    }

    /// Deduplicates a blob if that saves a sixteenth of its size, or if similar blobs will make it
    /// worthwhile.
    private func deduplicate(_ row: BlobRow) async throws -> DeduplicationOutcome {
        let pace = throttle
        let choice = DeduplicationPolicy(
            environment: environment, index: index, blobReader: blobReader, chunkIndexer: chunkIndexer,
            thread: thread,
            coldBefore: coldBefore,
            pace: { pace.spend($0) })
        guard try await chunkIndexer.indexingOutcome(of: row.digest) == .cut,
            let leastSaving = try await choice.leastSaving(row)
        else { return .notWorthwhile }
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

    /// Blobs last read before this time are cold. In milliseconds since 1970.
    private var coldBefore: Int64 {
        environment.clock.milliseconds()
            - Int64(clamping: environment.configuration.deduplicateAfter.nanoseconds / 1_000_000)
    }
}
