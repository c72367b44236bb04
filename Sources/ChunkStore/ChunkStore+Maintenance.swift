import Support

extension ChunkStore {
    /// Verifies the index and all stored data now, without a rate limit. Rebuilds a corrupt index, removes
    /// corrupt blobs, quarantines corrupt originals, and restores the quarantined blobs that are intact.
    ///
    /// - Parameter progress: called after each blob; must return quickly.
    public func verify(
        progress: @escaping @Sendable (VerifyProgress) -> Void = { _ in }
    ) async throws -> VerifyReport {
        let damagedIndex = try await checkIndex()
        try await maintenance.quarantine.run(isThorough: true)
        let walk = maintenance.scrubber(on: environment.pool, recompresses: true)
        var report = try await walk.walk(pace: { _ in true }, progress: { state, _ in progress(state) })
        report.damagedIndex = damagedIndex
        let found = Set(report.damaged.map(\.digest))
        for (digest, item) in environment.quarantine.items.sorted(by: { $0.key < $1.key })
        where !found.contains(digest) {
            report.damaged.append(.init(digest: digest, what: "still quarantined: \(item.entry.reason)"))
        }
        return report
    }

    /// Checks every page of the index and rebuilds the index if it is corrupt.
    ///
    /// - Returns: a description of the corruption, or nil if the index is intact.
    public func checkIndex() async throws -> String? {
        try await maintenance.recovery.checkIndex(on: environment.pool)
    }

    /// Runs garbage collection now. Removes expired references, unused chunks, partials of stored blobs and
    /// dead bytes in packs, and evicts if usage exceeds the high watermark.
    ///
    /// - Returns: the number of bytes freed.
    @discardableResult
    public func collectGarbage() async throws -> Int64 {
        let before = space.used
        // The disk can be full while usage is below the watermarks, and a full disk rejects all other
        // changes.
        if let refusal = health.refusal, refusal.reason == .noSpace {
            await maintenance.evictor.makeSpaceOnRequest(for: refusal.size)
        }
        try await maintenance.quarantine.run(isThorough: false)
        try await maintenance.expiry.dropUnused()
        try await maintenance.deduplicator.dropUnused()
        await maintenance.evictor.trim()
        _ = try await maintenance.packRewriter.rewritePacks(sealing: true)
        await maintenance.diskProbe.probe()
        return max(0, before - space.used)
    }

    /// Deduplicates a blob now, regardless of how much space that saves.
    /// - Parameter isClosing: whether a stop is treated as the store closing.
    package func deduplicate(
        _ digest: Digest, shouldStop: @escaping @Sendable () -> Bool = { false }, isClosing: Bool = true
    ) async throws -> DeduplicationOutcome {
        try await maintenance.deduplicator.deduplicate(
            digest, leastSaving: -.infinity, shouldStop: shouldStop, isClosing: isClosing)
    }

    /// Converts a deduplicated blob back into a whole file.
    /// - Returns: false if the blob is not deduplicated.
    /// - Throws: `StoreError.noSpace` if it does not fit below the high watermark.
    @discardableResult
    package func rehydrate(_ digest: Digest) async throws -> Bool {
        try await maintenance.rehydrations.rehydrate(digest, displacing: .nothing)
    }

    /// Evicts a blob now, as regular eviction would, unless it is pinned.
    /// - Returns: false if the blob was kept or is not stored.
    @discardableResult
    package func evict(_ digest: Digest) async throws -> Bool { try await maintenance.evictor.evict(digest) }

    /// Indexes a blob's chunks now. Returns nil if the blob is not a whole file.
    @discardableResult
    package func indexChunks(_ digest: Digest) async throws -> ChunkIndexingOutcome? {
        try await maintenance.chunkIndexer.indexChunks(digest) { _ in true }
    }

    /// Makes the store index the chunks of its blobs whenever `exists` returns true.
    package func setSlowLink(_ exists: @escaping @Sendable () -> Bool) {
        maintenance.indexing.demand.setSlowLink(exists)
    }

    /// Records that content crosses a slow link between nodes. The store then indexes the chunks of its blobs for
    /// 30 days, also after a restart.
    package func noteSlowLink() {
        if maintenance.indexing.demand.noteSlowLink() { maintenance.indexing.wake() }
    }

    /// Pauses background indexing and deduplication for a few seconds, to leave the CPU to work that a client is
    /// waiting for. Repeated calls extend the pause to at most two minutes. A write that needs space ends it.
    package func postponeIndexing() { maintenance.postponeIndexing() }

    /// Pauses indexing, deduplication and the scrub in the same way while `servedBytes` grows fast. Their threads'
    /// low priority does not protect clients on the same machine, which are scheduled in other control groups.
    package func yieldToClients(servedBytes: @escaping @Sendable () -> Int) {
        maintenance.yield(to: ClientLoad(servedBytes: servedBytes, now: monotonicNanoseconds()))
    }

    /// The reason why new content is currently passed through without being stored, with advice for the
    /// operator. Nil if the store accepts writes.
    public var refusal: String? {
        guard let reason = health.refusal?.reason else { return nil }
        guard reason == .noSpace, let note = configuration.reserveNote else { return reason.description }
        return "\(reason) (\(note))"
    }

    /// Disk space used by blobs, packs, ingests and the files of deltas, excluding the index.
    public var usedBytes: Int64 { space.used }

    /// Compacts sealed packs that have too many dead bytes and deletes packs without live records.
    ///
    /// Records are moved in batches, so a crash can leave some in the old pack and some in the new one.
    /// - Returns: the number of bytes freed.
    @discardableResult
    public func rewritePacks() async throws -> Int64 {
        try await maintenance.packRewriter.rewritePacks(sealing: false)
    }
}
