import Logging
import Synchronization

/// Passes the accesses that the memory cache counts to the index and to `UseLedger`.
final class UsageTracker: Sendable {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let cache: HotCache
    let ages: AgeClock
    /// Accesses not yet written to the index.
    private let uses = Mutex(PendingAccessTimes())
    let pulls = Mutex(PendingPulls())

    init(environment: StoreEnvironment, index: StoreIndex, cache: HotCache, ages: AgeClock) {
        self.environment = environment
        self.index = index
        self.cache = cache
        self.ages = ages
    }

    /// Collects the accesses counted in memory. They are written to the index only periodically, so a crash
    /// may lose some.
    /// - Parameter isWritten: whether to write them now, because a decision depends on the index.
    /// - Returns: false if the write failed.
    @discardableResult
    func flushTouches(isWritten: Bool = true) async -> Bool {
        ages.follow()
        let waiting = takeTouches(isWritten: isWritten)
        let isDue = ages.isToBeKept
        guard waiting != nil || isDue else { return true }
        let batches = (waiting ?? HotCache.Accesses()).batches()
        do {
            // Queue all batches at once, so that they share a commit.
            try await withThrowingDiscardingTaskGroup { group in
                for batch in batches {
                    group.addTask {
                        try await self.index.writer.transaction { stage in
                            try batch.write(to: stage.connection)
                            try self.ages.keep(in: stage.connection)
                        }
                    }
                }
            }
        } catch {
            environment.logger.log(
                level: .ofUnstored(error), "cache hits and access times were not recorded in the store index",
                metadata: ["reason": "\(error)"])
            return false
        }
        return true
    }

    /// The accesses that the index does not have yet.
    var unwrittenAccesses: HotCache.Accesses {
        let recent = cache.touches
        var accesses = uses.withLock { $0.touches }
        accesses.add(recent)
        return accesses
    }

    /// Takes the accesses from the cache and buffers them for the ledger and the index.
    /// - Returns: the accesses to write to the index now.
    func takeTouches(isWritten: Bool) -> HotCache.Accesses? {
        let (taken, now) = (cache.takeTouches(), environment.clock.milliseconds())
        pulls.withLock { $0.add(taken) }
        return uses.withLock { $0.add(taken, at: now, isWritten: isWritten) }
    }

    /// Resets future access times of names, left by a clock that was ahead, to now. Runs once per start,
    /// because `AgeClock` never records such times.
    func resetFutureAccessTimes() async throws {
        guard ages.looksAhead() else { return }
        let now = environment.clock.milliseconds()
        let ahead = SQLValue.integer(now + AgeClock.slack)
        let isAny = try await index.readers.read { index in
            try index.first("SELECT 1 FROM refs WHERE used > ? LIMIT 1", ahead, read: { _ in true }) != nil
        }
        guard isAny else { return }
        try await index.writer.transaction {
            try $0.connection.run("UPDATE refs SET used = ? WHERE used > ?", .integer(now), ahead)
        }
    }
}
