import Support
import Synchronization

/// Keeps the chunk index up to date while it has a use: it indexes new blobs first, and then the backlog.
final class IndexingQueue: Sendable {
    private struct State {
        /// Bounded queues of the published and removed blobs that await processing.
        var published: [Digest] = []
        var gone: [Digest] = []
        /// The chunk indexer's `rebuildCount` at the last repair, or nil if a repair is due.
        var repairedRebuilds: Int?
        /// The blob rows that may not be indexed, or nil if they must be listed again.
        var backlog: ArraySlice<Int64>?
    }

    private static let queueLimit = 4096

    let demand: IndexDemand
    private let index: StoreIndex
    private let blobWriter: BlobWriter
    private let chunkIndexer: ChunkIndexer
    private let deduplicator: Deduplicator
    private let turns: BlobTurns
    private let state = Mutex(State())
    private let wakeUps = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    init(
        environment: StoreEnvironment, index: StoreIndex, blobWriter: BlobWriter, chunkIndexer: ChunkIndexer,
        deduplicator: Deduplicator, turns: BlobTurns
    ) {
        self.index = index
        self.blobWriter = blobWriter
        self.chunkIndexer = chunkIndexer
        self.deduplicator = deduplicator
        self.turns = turns
        demand = IndexDemand(environment: environment, index: index, space: blobWriter.space)
    }

    private var throttle: Throttle { turns.throttle }

    func note(_ event: StoreEvent) {
        switch event {
        // The chunk index kept little about a blob while it was deduplicated.
        case .published(let digest, _), .rehydrated(let digest, _):
            enqueue(digest)
            wake()
        case .removed(let digest, _, _), .evicted(let digest, _):
            state.withLock { state in
                if state.gone.count < Self.queueLimit {
                    state.gone.append(digest)
                } else {
                    state.repairedRebuilds = nil
                }
            }
        default: break
        }
    }

    /// Makes `follow` look for work.
    func wake() { wakeUps.continuation.yield() }

    /// Calls `work` whenever there may be something to index, until the task is canceled. It first waits until no
    /// blob has arrived for `quietTime`, since an image arrives in many parts.
    func follow(quietTime: Duration, _ work: () async -> Void) async {
        for await _ in wakeUps.stream {
            var before = -1
            await PeriodicTask.run {
                let count = state.withLock { $0.published.count }
                return exchange(&before, with: count) == count ? nil : quietTime
            }
            if Task.isCancelled { return }
            await work()
        }
    }

    /// Removes the entries of blobs that are gone. Once per chunk database, and again if a queue overflowed, it
    /// also repairs the effects of a crash or failure.
    func prune() async throws {
        let rebuildCount = chunkIndexer.rebuildCount
        let (gone, isDue) = state.withLock { state in
            defer { state.repairedRebuilds = rebuildCount }
            return (exchange(&state.gone, with: []), state.repairedRebuilds != rebuildCount)
        }
        do {
            if !gone.isEmpty { try await chunkIndexer.forget(gone) }
            guard isDue else { return }
            let throttle = throttle
            try await deduplicator.dropUnused()
            try await chunkIndexer.reconcile { throttle.isStopped }
            try await chunkIndexer.listDeduplicated { throttle.isStopped }
            state.withLock { $0.backlog = nil }
        } catch {
            state.withLock { $0.repairedRebuilds = nil }
            throw error
        }
    }

    /// Indexes the waiting blobs until the second failure. Failed blobs are tried again by the next call.
    /// - Parameter limit: the time after which the rest is left to `follow`.
    func catchUp(within limit: Duration? = nil) async throws {
        let deadline = limit.map { ContinuousClock.now + $0 }
        var failure: (digest: Digest, error: any Error)?
        // A failed blob must not keep the backlog waiting, so one failure is passed over.
        defer { if let failure { enqueue(failure.digest) } }
        while !throttle.isStopped {
            guard try await demand.exists() else {
                return state.withLock { state in
                    state.published = []
                    state.backlog = nil
                }
            }
            if let deadline, deadline < .now { return wake() }
            guard let digest = try await next() else { break }
            do { try await indexChunks(digest) } catch {
                guard failure != nil else {
                    failure = (digest, error)
                    continue
                }
                enqueue(digest)
                break
            }
        }
        if let failure { throw failure.error }
    }

    private func enqueue(_ digest: Digest) {
        state.withLock { state in
            if state.published.count < Self.queueLimit {
                state.published.append(digest)
            } else {
                state.backlog = nil
            }
        }
    }

    private func next() async throws -> Digest? {
        if state.withLock({ $0.backlog == nil }) {
            // The list includes the blobs that were published so far.
            state.withLock { state in
                state.published = []
                state.backlog = []
            }
            do {
                // The oldest come first, because the chunk index takes its latest rows for the newest blobs.
                let rows = try await index.readers.read { try $0.blobsInFiles() }.sorted()
                state.withLock { if $0.backlog != nil { $0.backlog = rows[...] } }
            } catch {
                state.withLock { $0.backlog = nil }
                throw error
            }
        }
        if let new = state.withLock({ $0.published.isEmpty ? nil : $0.published.removeFirst() }) {
            return new
        }
        while let id = state.withLock({ $0.backlog?.popFirst() }) {
            do {
                let row = try await index.readers.read { try $0.blob(id: id) }
                if let row, row.location == .file { return row.digest }
            } catch {
                state.withLock { $0.backlog = nil }
                throw error
            }
        }
        // Release the slice's storage.
        state.withLock { if $0.backlog?.isEmpty == true { $0.backlog = [] } }
        return nil
    }

    private func indexChunks(_ digest: Digest) async throws {
        do {
            try await turns.runInterruptibly { try await chunkIndexer.indexChunks(digest, pace: $0) }
        } catch StoreError.damaged(_, let what) {
            try await blobWriter.dropDamaged(digest, what)
        }
    }
}
