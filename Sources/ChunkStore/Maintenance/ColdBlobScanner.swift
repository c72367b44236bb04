import Support
import Synchronization

/// Deduplicates by age, if `StoreConfiguration.deduplicateAfter` asks for that. It scans the blobs that have not been
/// read for that long in batches, and deduplicates the unpinned ones for which it saves space.
final class ColdBlobScanner: Sendable {
    private let selective: SelectiveDeduplicator
    private let pinResolver: PinResolver
    private let usage: UsageTracker
    private let state = Mutex(State())

    private struct State {
        /// The last cold blob processed, or nil if a new pass over the cold blobs is due.
        var lastCold: BlobRow?
        /// Cold blobs that were open when the pass reached them, or that came after a failure. The set is bounded.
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

    init(selective: SelectiveDeduplicator, pinResolver: PinResolver, usage: UsageTracker) {
        self.selective = selective
        self.pinResolver = pinResolver
        self.usage = usage
    }

    private var environment: StoreEnvironment { selective.environment }
    private var index: StoreIndex { selective.index }

    /// Deduplicates the next batch of whole blobs that have not been read for a long time.
    func deduplicateNextBatch() async throws {
        guard environment.configuration.deduplicatesByAge else { return }
        let cold = try await nextCold()
        // Retry postponed blobs now: the next pass starts only after a day, but most files are closed within
        // moments.
        let retried = try await takeReplicated().union(state.withLock { exchange(&$0.postponed, with: []) })
            .subtracting(cold.map(\.digest))
        let before = coldBefore
        let rows =
            try await cold
            + index.readers.read { connection in
                try retried.compactMap { try connection.blob($0) }.filter {
                    $0.location == .file && $0.used < before
                }
            }
        if rows.isEmpty { return }
        let pinned = Set(try await pinResolver.pinnedBlobs().map(\.id))
        // The index does not have the latest reads, such as the one that has just rehydrated a blob.
        let recent = usage.unwrittenAccesses.blobs
        let ready = try await skipSoleCopies(
            rows.filter { !pinned.contains($0.id) && recent[$0.digest]?.used ?? .min < before })
        // A blob that fails must not keep the pass from advancing.
        state.withLock { $0.lastCold = cold.last ?? $0.lastCold }
        var remaining = ready[...]
        defer { postpone(remaining.dropFirst()) }
        try await selective.indexChunks(of: ready)
        var check = CandidateCheck(index: index, pinResolver: pinResolver, usage: usage)
        while let row = remaining.first, !selective.throttle.isStopped {
            if selective.blobReader.isInUse(row.digest) {
                postpone([row])
            } else if try await check.passes(row, unusedSince: before) {
                _ = try await selective.deduplicate(row, for: .age) {
                    $0.used < before && !pinned.contains($0.id)
                }
            }
            remaining.removeFirst()
        }
    }

    private func postpone(_ rows: ArraySlice<BlobRow>) {
        state.withLock { state in
            state.postponed.formUnion(rows.prefix(Self.postponedLimit - state.postponed.count).map(\.digest))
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

    /// Remembers the sole copies among `rows`, and returns the other blobs.
    private func skipSoleCopies(_ rows: [BlobRow]) async throws -> [BlobRow] {
        let sole = try await index.readers.read { connection in
            Set(try rows.filter { try connection.needsOwnFile($0, self.environment) }.map(\.digest))
        }
        state.withLock { $0.soleCopies.formUnion(sole.prefix(Self.soleCopyLimit - $0.soleCopies.count)) }
        return rows.filter { !sole.contains($0.digest) }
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

    /// Blobs last read before this time are cold. In milliseconds since 1970.
    private var coldBefore: Int64 {
        environment.clock.milliseconds()
            - Int64(clamping: environment.configuration.deduplicateAfter.nanoseconds / 1_000_000)
    }
}
