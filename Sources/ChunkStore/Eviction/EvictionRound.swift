import Logging
import Support
import Synchronization

/// The operations with which an `EvictionAdvisor` frees space. They are valid only during the call that provides them.
package final class EvictionRound: Sendable {
    /// The usage that the store should reach.
    package let target: Int64
    /// The usage that the store must reach, because a write or the disk needs the space. It is at least `target`.
    package let limit: Int64
    private let evictor: Evictor
    private let isPaced: Bool
    private let pins = Mutex<PinnedContent?>(nil)
    fileprivate let dropped = Atomic(0)
    fileprivate let lowestUsage = Atomic(Int64.max)

    init(_ evictor: Evictor, target: Int64, limit: Int64, isPaced: Bool = false) {
        self.isPaced = isPaced
        (self.evictor, self.target, self.limit) = (evictor, target, max(limit, target))
    }

    /// Returns the store's usage, less the space that compaction will free.
    package func used() async throws -> Int64 {
        let used = try await evictor.usedAfterCompaction()
        lowestUsage.min(used, ordering: .relaxed)
        return used
    }

    /// The time on the clock of `ContentUse`.
    package var now: Int64 { evictor.environment.clock.milliseconds() }

    /// Returns the objects with these keys, in no order.
    package func candidates(_ keys: some Sequence<Int64>) -> [EvictionCandidate] {
        evictor.state.withLock { state in keys.compactMap { state.policy[$0] } }
    }

    /// Returns the objects that are the least valuable as only copies, in order, until they have `bytes`.
    /// - Parameter isCandidate: must return quickly.
    package func lowest(bytes: Int64, among isCandidate: (EvictionCandidate) -> Bool) async throws
        -> [EvictionCandidate]
    {
        try await evictor.reorder()
        return evictor.state.withLock { state in
            state.policy.lowest(bytes: bytes) { !$0.isNeeded && isCandidate($0) }
        }
    }

    /// Returns those of the blobs that can be evicted now, and that nothing needs.
    package func evictable(_ keys: [Int64]) async throws -> [EvictableBlob] {
        try await evictor.evictable(keys, pins: try await currentPins()).filter { !evictor.isBusy($0.digest) }
    }

    /// Deduplicates a blob that is about to be evicted, if that is worthwhile.
    /// - Returns: whether it has done so.
    package func deduplicate(_ blob: EvictableBlob) async throws -> Bool {
        guard let candidate = candidates([blob.key]).first, !candidate.isSmall, !evictor.isBusy(blob.digest),
            let row = try await evictor.index.readers.read({ try $0.blob(blob.digest) }),
            row.location == .file
        else { return false }
        return try await evictor.deduplicateInstead(row, candidate, isPaced: isPaced)
    }

    /// Evicts a blob, unless it has been pinned or opened in the meantime.
    package func drop(_ blob: EvictableBlob) async throws -> Bool {
        guard let row = try await evictor.index.readers.read({ try $0.blob(blob.digest) }),
            let candidate = candidates([row.id]).first, !evictor.isBusy(row.digest),
            try await evictor.drop(row, pins: try await currentPins())
        else { return false }
        evictor.state.withLock { $0.policy.remove(row.id) }
        evictor.uses.noteEvicted(row.digest, use: candidate.use)
        dropped.add(1, ordering: .relaxed)
        return true
    }

    /// Discards the parked download that has this key.
    package func dropPartial(_ key: Int64) async throws {
        let parked = evictor.ingests.registry.withLock { $0.parked.values.first { $0.id == -key } }
        if let parked { try await evictor.ingests.discardParked(parked.expected) }
        evictor.state.withLock { $0.policy.remove(key) }
    }

    private func currentPins() async throws -> PinnedContent {
        let current = try await evictor.pins(since: pins.withLock { $0 })
        pins.withLock { $0 = current }
        return current
    }
}

extension Evictor {
    /// Lets the advisor evict before `incoming` bytes are written.
    /// - Returns: the usage down to which the policy must then evict, and whether the advisor has reached it. What other
    ///   writers have added since then calls for new advice, because the policy might evict an only copy for it.
    func consultAdvisor(target: Int64, incoming: Int64, isPaced: Bool) async throws -> (
        target: Int64, isReached: Bool
    ) {
        guard let advisor = advisor.withLock({ $0 }) else { return (target, false) }
        let levels = try await environment.pool.run { try self.blobWriter.space.levels() }
        let round = EvictionRound(self, target: target, limit: levels.limit - incoming, isPaced: isPaced)
        let advised = await consult(advisor, round)
        return (advised, round.lowestUsage.load(ordering: .relaxed) <= advised)
    }

    /// Lets the advisor evict when all of the space is needed at once.
    /// - Returns: the number of evicted blobs.
    func dropAdvised(downTo target: Int64) async -> Int {
        guard let advisor = advisor.withLock({ $0 }) else { return 0 }
        let round = EvictionRound(self, target: target, limit: target)
        _ = await consult(advisor, round)
        return round.dropped.load(ordering: .relaxed)
    }

    private func consult(_ advisor: any EvictionAdvisor, _ round: EvictionRound) async -> Int64 {
        do { return min(max(try await advisor.advise(round), round.target), round.limit) } catch {
            // The advice affects only the order of eviction, which must still free space.
            if !throttle.isStopped {
                environment.logger.warning(
                    "failed to rank content for eviction", metadata: ["reason": "\(error)"])
            }
            return round.target
        }
    }

    /// Returns those of the blobs with these row IDs that are evictable, and that nothing needs.
    func evictable(_ keys: [Int64], pins: PinnedContent) async throws -> [EvictableBlob] {
        let since = sparesSmallObjectsSince
        return try await index.readers.read { connection in
            try connection.blobs(ids: keys).compactMap { row in
                if try connection.isNeeded(row, orUsedSince: since) {
                    self.state.withLock { $0.policy.markNeeded([row.id]) }
                    return nil
                }
                guard try connection.isEvictable(row, by: pins) else { return nil }
                return EvictableBlob(
                    key: row.id, digest: row.digest, size: row.size,
                    references: try connection.references(ofBlob: row.id))
            }
        }
    }
}
