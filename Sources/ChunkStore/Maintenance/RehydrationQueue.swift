import Logging
import Support
import Synchronization

/// Decides when deduplicated blobs are rehydrated: when they are read or pinned, and there is room.
///
/// A blob has at most one rehydration at a time, which is registered before any space is reserved. Readers share it,
/// but never wait for it.
final class RehydrationQueue: RehydrationStarter {
    /// What a rehydration may evict if the blob does not fit below the high watermark.
    enum Displacement {
        case nothing
        /// Content that has not been used for `Evictor.usePeriod`.
        case unused
        /// Such content, if it has also been unused for twice as long as the blob was.
        case unusedMuchLonger
    }

    /// The number of rehydrations that reads start at once. Further blobs wait for the next round.
    private static let concurrency = 8
    private static let waitingLimit = 4096
    /// The time between searches for pinned blobs while the pins do not change, in milliseconds. A pin also covers
    /// names that arrive later, and there may be room later.
    private static let pinSearchInterval: Int64 = 5 * 60_000

    private struct State {
        var running: [Digest: Rehydration] = [:]
        var tasks: [Digest: Task<Void, Never>] = [:]
        /// Blobs that were read when no task could be started.
        var waiting: Set<Digest> = []
        /// Blobs that stayed deduplicated since the last round. Reading them starts no further attempt.
        var refused: Set<Digest> = []
        /// Whether a search for content that a read may displace has failed since the last round. It reads the whole index.
        var lacksVictims = false
        /// Nil if a search is due.
        var lastPinSearch: Int64?
        /// Set while background work is running.
        var pinTask: Task<Void, Never>?
    }

    let pendingPins = PendingPins()
    private let rehydrator: Rehydrator
    private let evictor: Evictor
    private let turns: BlobTurns
    private let state = Mutex(State())
    /// Keeps two rehydrations from counting on the same free space.
    private let reserving = AsyncMutex()
    private let pinSearches = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    init(rehydrator: Rehydrator, evictor: Evictor, turns: BlobTurns) {
        self.rehydrator = rehydrator
        self.evictor = evictor
        self.turns = turns
    }

    private var environment: StoreEnvironment { rehydrator.environment }
    private var index: StoreIndex { rehydrator.index }
    private var throttle: Throttle { rehydrator.throttle }

    func start() {
        let task = Task {
            for await _ in self.pinSearches.stream { await self.rehydratePinned() }
        }
        state.withLock { $0.pinTask = task }
    }

    /// Waits for the running work. Stop the throttle first.
    func stop() async {
        let (pinTask, tasks) = state.withLock { (exchange(&$0.pinTask, with: nil), Array($0.tasks.values)) }
        pinSearches.continuation.finish()
        await pinTask?.value
        for task in tasks { await task.value }
    }

    func join(_ reader: PackRecipeReader) -> Rehydration? {
        let digest = reader.recipe.blob
        let joined = state.withLock { state -> Rehydration? in
            if let running = state.running[digest] { return running }
            if state.refused.contains(digest) { return nil }
            guard state.pinTask != nil, state.tasks.count < Self.concurrency else {
                if state.waiting.count < Self.waitingLimit { state.waiting.insert(digest) }
                return nil
            }
            let rehydration = Rehydration(PackRecipeReader(sharing: reader))
            rehydration.isAwaited.store(true, ordering: .relaxed)
            state.running[digest] = rehydration
            state.tasks[digest] = Task {
                await self.attempt { _ = try await self.run(rehydration, displacing: .unusedMuchLonger) }
            }
            return rehydration
        }
        joined?.isAwaited.store(true, ordering: .relaxed)
        return joined
    }

    func notePinsChanged() {
        state.withLock { $0.lastPinSearch = nil }
        pinSearches.continuation.yield()
    }

    /// Rehydrates the blobs that wait for a round of maintenance.
    func runRound() async {
        let (waiting, isStarted) = state.withLock { state in
            state.refused = []
            state.lacksVictims = false
            return (exchange(&state.waiting, with: []), state.pinTask != nil)
        }
        for digest in waiting.sorted() where !throttle.isStopped {
            await attempt { _ = try await rehydrate(digest, displacing: .unusedMuchLonger) }
        }
        if isStarted { pinSearches.continuation.yield() } else { await rehydratePinned() }
    }

    /// Rehydrates a blob at low priority.
    /// - Returns: false if the blob is not deduplicated, is already being rehydrated, or the store is closing.
    /// - Throws: `StoreError.noSpace`, or disk and index errors.
    func rehydrate(_ digest: Digest, displacing displacement: Displacement) async throws -> Bool {
        try await turns.run {
            guard let reader = try await rehydrator.reader(of: digest) else { return false }
            let rehydration = Rehydration(reader)
            let isFirst = state.withLock { state in
                guard state.running[digest] == nil else { return false }
                state.running[digest] = rehydration
                return true
            }
            guard isFirst else { return false }
            return try await run(rehydration, displacing: displacement)
        }
    }

    /// Runs a rehydration that is registered in `State.running`, and removes it from there.
    private func run(_ rehydration: Rehydration, displacing displacement: Displacement) async throws -> Bool {
        let digest = rehydration.reader.recipe.blob
        var hasFailed = true
        defer {
            state.withLock { state in
                state.running[digest] = nil
                state.tasks[digest] = nil
                if hasFailed { state.refused.insert(digest) }
            }
        }
        var isRehydrated = false
        if let row = try await index.readers.read({ try $0.blob(digest) }), row.location == .recipe {
            try await reserve(for: row, displacing: displacement)
            isRehydrated = try await rehydrator.rehydrate(row, through: rehydration)
        }
        hasFailed = false
        return isRehydrated
    }

    /// Reserves the blob's size below the high watermark, so that the rehydration causes no regular eviction.
    private func reserve(for row: BlobRow, displacing displacement: Displacement) async throws {
        if evictor.hasYieldedSpace(row.digest) { throw StoreError.noSpace }
        let space = rehydrator.blobWriter.space
        let pool = environment.pool
        let now = environment.clock.milliseconds()
        let idle = max(Evictor.usePeriod, displacement == .unusedMuchLonger ? 2 * (now - row.used) : 0)
        try await reserving.locked {
            let needed = try await pool.run { try space.highLevel() } - row.size
            // A release can evict other content, but not a pinned blob that has become whole.
            let pending = pendingPins.bytes(at: now)
            if pending > 0, try await evictor.pinResolver.pinnedBytes() + pending > needed {
                throw StoreError.noSpace
            }
            if displacement == .unused, space.used > needed {
                // Earlier rehydrations leave their chunks behind as dead bytes. A read is not worth moving the others.
                _ = try await evictor.gate.locked {
                    try await evictor.packRewriter.rewritePacks(toFree: space.used - needed)
                }
            }
            if space.used > needed {
                let isForRead = displacement == .unusedMuchLonger
                let isHopeless = isForRead && state.withLock { $0.lacksVictims }
                guard displacement != .nothing, needed >= 0, !isHopeless else { throw StoreError.noSpace }
                guard try await evictor.evictUnused(needing: needed, toward: needed, since: now - idle) else {
                    if isForRead { state.withLock { $0.lacksVictims = true } }
                    throw StoreError.noSpace
                }
            }
            guard try await pool.run({ try space.tryReserve(row.size) }) else { throw StoreError.noSpace }
        }
    }

    private func rehydratePinned() async {
        let now = environment.clock.milliseconds()
        let isDue = state.withLock { state in
            if let last = state.lastPinSearch, (0..<Self.pinSearchInterval).contains(now - last) {
                return false
            }
            state.lastPinSearch = now
            return true
        }
        guard isDue, !throttle.isStopped else { return }
        await attempt {
            guard try await !index.readers.read({ try $0.deduplicatedBlobs(after: 0, limit: 1) }).isEmpty
            else { return }
            let pinned = try await evictor.pinResolver.pinnedBlobs().filter { $0.location == .recipe }
            var displacement = Displacement.unused
            for row in pinned where !throttle.isStopped {
                do { _ = try await rehydrate(row.digest, displacing: displacement) } catch StoreError.noSpace
                {
                    // The blobs are sorted by size, and a search for unused content reads the whole index.
                    displacement = .nothing
                }
            }
        }
    }

    private func attempt(_ body: () async throws -> Void) async {
        do { try await body() } catch StoreError.noSpace { return } catch {
            if throttle.isStopped { return }
            environment.logger.log(
                level: .ofUnstored(error), "store maintenance failed",
                metadata: ["doing": "rehydrate", "reason": "\(error)"])
        }
    }
}
