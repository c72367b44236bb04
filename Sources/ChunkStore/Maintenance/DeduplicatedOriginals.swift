import Support
import Synchronization

/// Scans the deduplicated blobs in batches. It rehydrates those that are sole copies, and maintains the chunk maps
/// of the hosted ones.
final class DeduplicatedOriginals: Sendable {
    /// How long a blob must be a sole copy before it is rehydrated, in milliseconds. After a start, the replicas of
    /// a peer are unknown until that peer is reachable.
    private static let gracePeriod: Int64 = 30 * 60_000
    private static let batchSize = 1024
    /// A round stops rehydrating after this many bytes, so that other maintenance can run.
    private static let roundBytes: Int64 = 1 << 30

    private struct State {
        /// The last row of the previous batch.
        var lastRow: Int64 = 0
        /// The deduplicated sole copies, and since when each is one.
        var soleSince: [Digest: Int64] = [:]
    }

    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let rehydrations: RehydrationQueue
    private let throttle: Throttle
    private let state = Mutex(State())

    init(
        environment: StoreEnvironment, index: StoreIndex, rehydrations: RehydrationQueue,
        throttle: Throttle
    ) {
        self.environment = environment
        self.index = index
        self.rehydrations = rehydrations
        self.throttle = throttle
    }

    private var maps: ChunkMaps { ChunkMaps(layout: environment.layout, files: environment.files) }

    func scanNextBatch() async throws {
        guard environment.originals.areKnown, index.suspectReason == nil else { return }
        let (after, now) = (state.withLock { $0.lastRow }, environment.clock.milliseconds())
        try await index.readers.read { connection in
            let rows = try connection.deduplicatedBlobs(after: after, limit: Self.batchSize)
            let sole = try rows.filter { try connection.needsOwnFile($0, self.environment) }
            let isLast = rows.count < Self.batchSize
            self.state.withLock { state in
                state.lastRow = isLast ? 0 : rows.last?.id ?? 0
                for row in sole where state.soleSince[row.digest] == nil { state.soleSince[row.digest] = now }
            }
            if isLast { try self.removeUnusedMaps(connection) }
            for row in rows where self.environment.originals.isOriginal(row.digest) {
                guard !self.throttle.isStopped, let runs = try connection.recipe(blob: row.id)?.runs,
                    try !self.maps.has(row.digest, runs)
                else { continue }
                try self.maps.write(row.digest, runs, from: connection)
            }
        }
    }

    private func removeUnusedMaps(_ connection: SQLiteConnection) throws {
        for digest in try maps.digests() where try connection.blob(digest)?.location != .recipe {
            try maps.remove(digest)
        }
    }

    /// Rehydrates the sole copies whose grace period has ended, as far as they fit without eviction.
    func rehydrateSoleCopies() async throws {
        let known = state.withLock { $0.soleSince }
        if known.isEmpty { return }
        let rows = try await index.readers.read { connection in
            try known.keys.sorted().compactMap { try connection.blob($0) }.filter {
                try $0.location == .recipe && connection.needsOwnFile($0, self.environment)
            }
        }
        let remaining = Set(rows.map(\.digest))
        state.withLock { $0.soleSince = $0.soleSince.filter { remaining.contains($0.key) } }
        let end = environment.clock.milliseconds() - Self.gracePeriod
        var bytes: Int64 = 0
        for row in rows where known[row.digest] ?? .max <= end {
            if bytes >= Self.roundBytes || throttle.isStopped { return }
            do {
                if try await rehydrations.rehydrate(row.digest, displacing: .nothing) { bytes += row.size }
            } catch StoreError.noSpace {
                // A smaller blob may still fit.
                continue
            }
        }
    }
}
