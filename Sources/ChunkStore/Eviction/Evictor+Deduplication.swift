import Support

/// Frees space by deduplication, which loses no content but makes the next read slow.
///
/// A layer takes too long to deduplicate while a writer waits, and hosted content is never a victim. Unused content is
/// therefore deduplicated in the background as soon as space is short, before eviction begins.
extension Evictor {
    /// What the background deduplication remembers between rounds. Times are in milliseconds since 1970.
    struct Shortage {
        /// The blobs that stayed whole, and when they were examined.
        var examined: [Digest: Int64] = [:]
        /// The last search that left nothing to examine, the usage after it, and the sole copies that it passed over.
        var lastSearch: (time: Int64, used: Int64, soleCopies: [Digest])?
        /// The pinned blobs that are not rehydrated, because a release needs their space.
        var yielded: (blobs: Set<Digest>, since: Int64)?
        /// The pinned blobs of the last attempt that freed too little, and the space that they took after it.
        var insufficient: (blobs: Set<Digest>, bytes: Int64)?
    }

    /// The time until a blob that stayed whole is examined again, in milliseconds. Similar blobs may have arrived.
    private static let examinationInterval: Int64 = 86_400_000
    /// The time between searches while the usage does not change, in milliseconds. A search reads the whole index.
    private static let searchInterval: Int64 = 3_600_000
    /// A round examines blobs of about this total size, so that other maintenance can run.
    private static let roundBytes: Int64 = 1 << 30

    /// Deduplicates content that is neither pinned nor in use, the least recently used first, while space is short.
    func deduplicateUnused() async throws {
        let space = blobWriter.space
        let now = environment.clock.milliseconds()
        let level = try await environment.pool.run { try space.shortageLevel() }
        guard space.used > level, environment.originals.areKnown, index.suspectReason == nil else { return }
        if let last = shortage.withLock({ $0.lastSearch }),
            (0..<Self.searchInterval).contains(now - last.time), abs(space.used - last.used) <= level / 100,
            last.soleCopies.allSatisfy(isKeptAsSoleCopy)
        {
            return
        }
        guard try await usedAfterCompaction() > level else { return }
        await usage.flushTouches()
        let pinned = Set(try await pinResolver.pinnedBlobs().map(\.id))
        let unused = try await unusedBlobs().filter { $0.location == .file && !pinned.contains($0.id) }
        let soleCopies = unused.map(\.digest).filter(isKeptAsSoleCopy)
        let candidates = try await deduplicable(unused)
        let digests = Set(candidates.map(\.digest))
        let examined = shortage.withLock { shortage in
            shortage.examined = shortage.examined.filter {
                digests.contains($0.key) && (0..<Self.examinationInterval).contains(now - $0.value)
            }
            return shortage.examined
        }
        var bytes: Int64 = 0
        let batch = candidates.filter { examined[$0.digest] == nil }.prefix { row in
            defer { bytes += row.size }
            return bytes < Self.roundBytes
        }
        try await selective.indexChunks(of: Array(batch))
        var check = CandidateCheck(index: index, pinResolver: pinResolver, usage: usage)
        for row in batch where !throttle.isStopped {
            if try await usedAfterCompaction() <= level { return }
            shortage.withLock { $0.examined[row.digest] = now }
            guard !isBusy(row.digest), try await check.passes(row, unusedSince: row.used + 1) else {
                continue
            }
            // The first of several similar blobs saves nothing, but makes those that were skipped worthwhile.
            if let stored = try await deduplicate(row, among: digests), stored * 3 > row.size * 2 {
                shortage.withLock { $0.examined = [:] }
            }
        }
        if batch.isEmpty { shortage.withLock { $0.lastSearch = (now, space.used, soleCopies) } }
    }

    private func isKeptAsSoleCopy(_ digest: Digest) -> Bool {
        !environment.configuration.deduplicatesSoleCopies && environment.originals.isSoleCopy(digest)
    }

    /// Deduplicates pinned content, the least recently used first, until it takes at most `target` bytes.
    /// - Returns: whether it does. If not, the content is rehydrated again.
    func deduplicatePinned(downTo target: Int64) async throws -> Bool {
        let pinned = try await pinResolver.pinnedBlobs().filter { $0.location != .record }
        let blobs = Set(pinned.map(\.digest))
        guard target > 0, environment.originals.areKnown else { return false }
        if let last = shortage.withLock({ $0.insufficient }), last.blobs == blobs, target < last.bytes {
            return false
        }
        let candidates = try await deduplicable(pinned).sorted { ($0.used, $0.id) < ($1.used, $1.id) }
        let earlier = shortage.withLock {
            exchange(&$0.yielded, with: (blobs, environment.clock.milliseconds()))
        }
        var fits = false
        defer {
            shortage.withLock { $0.yielded = fits ? (blobs, environment.clock.milliseconds()) : earlier }
        }
        let bytes = try await throttle.hurrying { try await deduplicate(pinned: candidates, downTo: target) }
        fits = bytes <= target
        shortage.withLock { $0.insufficient = fits ? nil : (blobs, bytes) }
        return fits
    }

    /// - Returns: the space that pinned content takes afterwards, or the least that it could take if that is too much.
    private func deduplicate(pinned candidates: [BlobRow], downTo target: Int64) async throws -> Int64 {
        var bytes = try await pinResolver.pinnedBytes()
        // No saving can exceed the size of the candidates.
        let least = bytes - candidates.reduce(0) { $0 + $1.size }
        guard least < target else { return max(least, target + 1) }
        try await selective.indexChunks(of: candidates)
        let digests = Set(candidates.map(\.digest))
        for row in candidates where bytes > target && !throttle.isStopped {
            try Task.checkCancellation()
            let deduplicate = {
                try await self.selective.deduplicate(row, for: .space) { digests.contains($0.digest) }
            }
            do { _ = try await deduplicate() } catch StoreError.noSpace {
                // The release would evict this much anyway.
                guard await reclaimSpace(for: row.size + row.size / 3) else { continue }
                _ = try await deduplicate()
            }
            bytes = try await pinResolver.pinnedBytes()
        }
        return bytes
    }

    /// Whether a blob has to stay deduplicated for now, because a release needs its space.
    func hasYieldedSpace(_ digest: Digest) -> Bool {
        guard let yielded = shortage.withLock({ $0.yielded }) else { return false }
        return yielded.blobs.contains(digest)
            && (0..<PendingPins.lifetime).contains(environment.clock.milliseconds() - yielded.since)
    }

    /// Returns the whole files among `rows` that need not stay whole.
    private func deduplicable(_ rows: [BlobRow]) async throws -> [BlobRow] {
        try await index.readers.read { connection in
            try rows.filter {
                try $0.location == .file && !$0.staysWhole && !connection.needsOwnFile($0, self.environment)
            }
        }
    }

    /// - Returns: the bytes that were added to packs, or nil if the blob stays whole.
    private func deduplicate(_ row: BlobRow, among candidates: Set<Digest>) async throws -> Int64? {
        do {
            let outcome = try await selective.deduplicate(row, for: .space) { candidates.contains($0.digest) }
            guard case .deduplicated(let stored) = outcome else { return nil }
            return stored
        } catch StoreError.noSpace {
            // The chunks of a smaller blob may still fit.
            return nil
        }
    }

    /// Deduplicates a victim that shares most of its bytes with other blobs. The first of several similar
    /// blobs frees little, but each later one frees almost as much as eviction would, and no content is lost.
    /// - Parameter isPaced: whether to wait for the budget of CPU time while nobody waits for the eviction. The time is
    ///   charged in any case.
    func deduplicateInstead(_ victim: BlobRow, _ candidate: EvictionCandidate, isPaced: Bool) async throws
        -> Bool
    {
        // Skip deduplication if a disk error hides how much is shared.
        let indexer = selective.chunkIndexer
        guard let sharing = try? await environment.pool.run({ indexer.sharingHere(of: victim) }),
            sharing.bytes * 2 >= victim.size, !(sharing.isLayer && throttle.isHurried)
        else { return false }
        return try await selective.turns.interrupt {
            try await deduplicate(victim, candidate, isPaced: isPaced)
        }
            ?? false
    }

    private func deduplicate(_ victim: BlobRow, _ candidate: EvictionCandidate, isPaced: Bool) async throws
        -> Bool
    {
        let throttle = throttle
        let gate = gate
        do {
            // A layer takes seconds to deduplicate. Writers that need space, now or in the meantime, must not
            // wait for it.
            let isHurried = throttle.isHurried
            let threshold = DeduplicationThreshold(others: 0, layers: isHurried ? .infinity : 0)
            let outcome = try await selective.deduplicator.deduplicate(
                victim.digest, leastSaving: threshold,
                pace: { bytes in
                    throttle.spend(bytes, skipsWait: { !isPaced || gate.waiterCount > 0 })
                        && (isHurried || !throttle.isHurried)
                },
                isClosing: { throttle.isStopped })
            guard case .deduplicated(let stored) = outcome else {
                // Do not fall back to eviction just because the store is closing.
                if throttle.isStopped { throw CancellationError() }
                return false
            }
            // If this fails, the next start corrects the entry.
            try? await selective.chunkIndexer.recordDeduplicated(victim.digest)
            var smaller = candidate
            smaller.size = stored
            smaller.share = Float(max(stored, 1)) / Float(max(victim.size, 1))
            state.withLock { [smaller] in $0.policy.insert(smaller) }
            return true
        } catch is CancellationError where !throttle.isStopped {
            return false
        } catch let error as StoreError where error.isRefusedWrite {
            return false
        } catch StoreError.damaged(_, let what) {
            await blobWriter.tell(victim.digest, isDamaged: what)
            return false
        }
    }
}
