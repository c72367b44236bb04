import Support

/// Frees space for content that no client waits for, and that must therefore displace nothing in use.
extension Evictor {
    /// Content that has not been requested for this many milliseconds is not in use.
    static let usePeriod: Int64 = 7 * 86_400_000
    /// The hits that show repeated use. The first pull may cause one fewer, because a neighbor reads its copy.
    private static let repeatedHits: Int64 = 2
    /// A pull usually requests its manifest twice, by tag and by digest.
    private static let repeatedManifestHits: Int64 = 3
    /// The space for manifests and names, whose sizes are not known in advance.
    private static let margin: Int64 = 256 << 10
    /// A search that has found too little is repeated only after this many times its duration.
    private static let searchRest = 100

    /// Evicts unused content until usage is at most `needed`. It continues toward `target` only with content that has
    /// not been requested within `usePeriod`, which spares the next call a search.
    /// - Parameter time: if set, only whole files that have not been used since then are evicted.
    /// - Returns: false if there is too little such content. Nothing is then evicted.
    func evictUnused(needing needed: Int64, toward target: Int64, since time: Int64? = nil) async throws
        -> Bool
    {
        let space = blobWriter.space
        let start = ContinuousClock.now
        let last = lastUnusedSearch.withLock { $0 }
        if let last, start < last.validUntil, space.used - last.bytes > needed { return false }
        // Clients' writes wait for the gate, so the search runs without it.
        await usage.flushTouches()
        let unused = try await unusedBlobs(since: time).filter { time == nil || $0.location == .file }
        let known = try await pins()
        let now = environment.clock.milliseconds()
        let victims = try await index.readers.read { connection in
            try unused.filter { row in
                // The zone may be using it through another node. This node's own pull ends a moment after `row.used`.
                let use = try self.uses.use(of: row, in: connection)
                return try !(use.last - row.used >= ContentUse.pullGap && ValueRule.isInUse(use, at: now))
                    && !self.isBusy(row.digest) && connection.isEvictable(row, by: known)
            }
        }
        let bytes = victims.reduce(0) { $0 + $1.size }
        if time == nil { lastUnusedSearch.withLock { $0 = (bytes, .now + (.now - start) * Self.searchRest) } }
        guard space.used - bytes <= needed else { return false }
        return try await gate.locked {
            guard try await canDelete() else { return false }
            try await learn()
            let pins = try await pins()
            let periodStart = environment.clock.milliseconds() - Self.usePeriod
            for victim in victims {
                let goal = victim.used < periodStart ? target : max(target, needed - Self.margin)
                if try await usedAfterCompaction() <= goal { break }
                guard !isBusy(victim.digest), try await drop(victim, pins: pins) else { continue }
                state.withLock { $0.policy.remove(victim.id) }
            }
            _ = try await packRewriter.rewritePacks(toFree: space.used - target)
            return space.used <= needed
        }
    }

    /// Returns the blobs that are not in use, the least recently used first. Small objects are omitted.
    ///
    /// Content is in use if it was requested within `usePeriod`, and either repeatedly or more recently than half of
    /// the store. A store that turns over quickly would otherwise have no unused content at all.
    /// - Parameter time: if set, content is in use if it was requested at all since then.
    func unusedBlobs(since time: Int64? = nil) async throws -> [BlobRow] {
        let rows = try await index.readers.read { connection in
            let keys =
                try connection.blobsInFiles() + connection.all("SELECT blob FROM recipes") { $0.integer(0) }
            return try keys.batches(of: 1000).flatMap { try connection.blobs(ids: Array($0)) }
        }.sorted { ($0.used, $0.id) < ($1.used, $1.id) }
        let periodStart = time ?? environment.clock.milliseconds() - Self.usePeriod
        let recent = time ?? max(periodStart, Self.medianUse(of: rows))
        let partsInUse = try await ImageUse(index: index, pinResolver: pinResolver).parts { manifest in
            manifest.used >= (manifest.hits >= Self.repeatedManifestHits ? periodStart : recent)
        }
        return rows.filter { row in
            row.used < (row.hits >= Self.repeatedHits ? periodStart : recent)
                && !partsInUse.contains(row.digest)
        }
    }

    /// Returns the time since which half of the bytes have been used.
    /// - Parameter rows: sorted by their last use.
    private static func medianUse(of rows: [BlobRow]) -> Int64 {
        var remaining = rows.reduce(0) { $0 + $1.size } / 2
        for row in rows {
            remaining -= row.size
            if remaining < 0 { return row.used }
        }
        return 0
    }
}
