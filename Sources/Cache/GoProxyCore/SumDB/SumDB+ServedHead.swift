import GoModule
import PullThrough
import Synchronization

/// Advances the served tree head. All tiles that verify the cached records under the newer head must be
/// cached first.
extension SumDB {
    /// How long to wait before retrying a newer head whose tiles could not be fetched.
    private static let pause: Duration = .seconds(60)

    /// Fetches the tiles of the waiting head, then starts serving it.
    func advance() async {
        // A run that this call joins may have started before the caller's head arrived, so run once more.
        let work = { @Sendable in await ActiveLeases.during { await self.fetchAndServe() } }
        if (try? await advances.run(configuration.name, work))?.joined == true {
            _ = try? await advances.run(configuration.name, work)
        }
    }

    /// Like `advance`, but fetches missing tiles in the background, because that may take long.
    func advanceSoon() async {
        let last = lastFailedAdvance.withLock { $0 }
        if let last, ContinuousClock.now - last < Self.pause { return }
        guard let waiting = cache.withLock({ $0.waiting }) else { return }
        do {
            if advances.count == 0, try await serve() { return }
            Task { await advance() }
        } catch {
            postpone(waiting, "\(error)")
        }
    }

    private func fetchAndServe() async {
        while let waiting = cache.withLock({ $0.waiting }) {
            do {
                try await fetchTiles(of: waiting)
                if try await !serve(), cache.withLock({ $0.waiting }) == waiting {
                    return postpone(
                        waiting,
                        "failed to store the data needed to verify cached checksums against the update")
                }
                lastFailedAdvance.withLock { $0 = nil }
            } catch {
                return postpone(waiting, "\(error)")
            }
        }
    }

    /// Like `advance`, but in the caller's task, so that its source of tiles applies.
    func advanceAlone() async throws {
        guard let waiting = cache.withLock({ $0.waiting }) else { return }
        try await fetchTiles(of: waiting)
        _ = try await serve()
    }

    private func fetchTiles(of head: SignedTreeHead) async throws {
        try await listRecords()
        let missing = cache.withLock { $0 }.missingTiles(for: head, tileStore: sumStore.tiles)
        try await client.prefetch(missing, of: head)
    }

    /// Starts serving the waiting head if all tiles that verify it are cached.
    private func serve() async throws -> Bool {
        try await listRecords()
        let tiles = sumStore.tiles
        guard cache.withLock({ $0.advance(tileStore: tiles) }) else { return false }
        while true {
            let now = cache.withLock { $0 }
            guard let head = now.served else { return true }
            try await sumStore.keepServed(head, sizes: now.servedSizes)
            // A newer head may have been saved just before this one and been overwritten.
            if served == head { return true }
        }
    }

    /// Loads all cached records, including those of earlier runs, because a new head must verify every one of
    /// them.
    private func listRecords() async throws {
        try await sumStore.list { records in
            cache.withLock { cache in for record in records { cache.insert(record: record) } }
        }
    }

    private func postpone(_ waiting: SignedTreeHead, _ reason: String) {
        lastFailedAdvance.withLock { $0 = .now }
        logger.notice(
            "\(configuration.name): postponed a checksum database update (to \(waiting.size) records); clients still get the previous state: \(reason)"
        )
    }
}
