import Support
import Synchronization

/// Decides whether the chunk index has a use. Indexing a layer costs several times the CPU time of its download, and
/// only transfers over slow links and deduplication read the result.
final class IndexDemand: Sendable {
    private struct State {
        var hasSlowLink: @Sendable () -> Bool = { false }
        /// When a slow link was last used, in milliseconds since 1970.
        var lastUse: Int64 = 0
        /// The value of `lastUse` in the index, or nil before it is read.
        var saved: Int64?
    }

    private static let day: Int64 = 86_400_000
    /// A slow link counts for this long after its last use.
    private static let memory = 30 * day
    /// The store is filling from this share of its low watermark. The rest is the time to index the backlog.
    private static let filling = 0.75

    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let space: SpaceAccount
    private let state = Mutex(State())

    init(environment: StoreEnvironment, index: StoreIndex, space: SpaceAccount) {
        self.environment = environment
        self.index = index
        self.space = space
    }

    func setSlowLink(_ exists: @escaping @Sendable () -> Bool) { state.withLock { $0.hasSlowLink = exists } }

    /// Records the use of a slow link, at most once a day.
    /// - Returns: whether it was recorded.
    func noteSlowLink() -> Bool {
        let now = environment.clock.milliseconds()
        return state.withLock { state in
            guard abs(now - state.lastUse) >= Self.day else { return false }
            state.lastUse = now
            return true
        }
    }

    /// Whether blobs should be indexed now.
    func exists() async throws -> Bool {
        if environment.configuration.deduplicatesByAge { return true }
        if state.withLock({ $0.hasSlowLink })() { return true }
        if try await environment.clock.milliseconds() - lastUse() < Self.memory { return true }
        let low = try await environment.pool.run { [space] in try space.levels().low }
        return Double(space.used) >= Self.filling * Double(low)
    }

    /// Returns when a slow link was last used, also before a restart, and saves a new time.
    private func lastUse() async throws -> Int64 {
        if state.withLock({ $0.saved }) == nil {
            let saved = try await index.readers.read { connection in
                try connection.first("SELECT value FROM state WHERE key = 'slow_link'") { $0.integer(0) } ?? 0
            }
            state.withLock { state in
                state.saved = saved
                if state.lastUse == 0 { state.lastUse = saved }
            }
        }
        let known = state.withLock { $0 }
        let time = known.lastUse
        if time == known.saved { return time }
        // After a failure, the next call tries again.
        let written: Void? = try? await index.writer.transaction { stage -> Void in
            try stage.connection.run(
                """
                INSERT INTO state(key, value) VALUES ('slow_link', ?)
                ON CONFLICT(key) DO UPDATE SET value = excluded.value
                """, .integer(time))
        }
        if written != nil { state.withLock { $0.saved = time } }
        return time
    }
}
