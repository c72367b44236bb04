import ChunkStore
import OCI
import Support
import Synchronization

/// The uploads in progress, which survive configuration reloads. Unfinished uploads are removed after one
/// day.
public final class UploadSessions: Sendable {
    /// The maximum number of uploads. Each may buffer 64 KiB in memory.
    static let atMost = 1000
    /// How long an unfinished upload, or a blob without a manifest, is kept.
    static let lifetime = Duration.seconds(86400)

    package let backlog = PushBacklog()
    /// The write locks of repositories, shared by requests that began under different configurations.
    let repositoryLocks = (0..<32).map { _ in AsyncMutex() }

    private let store: ChunkStore
    private let sessions = Mutex<[UploadID: UploadSession]>([:])
    private let openings = AsyncMutex()

    public init(in store: ChunkStore) { self.store = store }

    /// Returns the number of bytes received for a registry's unfinished uploads.
    package func bytes(of registry: RegistryHost) -> Int64 {
        let open = sessions.withLock { Array($0.values) }
        return open.reduce(0) { $1.repository.registry == registry ? $0 + $1.count : $0 }
    }

    /// The repositories with an upload in progress.
    var repositories: Set<Repository> { sessions.withLock { Set($0.values.map(\.repository)) } }

    /// Cancels all uploads to some repositories.
    func cancel(where isIncluded: (Repository) -> Bool) async {
        for session in sessions.withLock({ Array($0.values) }) where isIncluded(session.repository) {
            await cancel(session)
        }
    }

    /// - Returns: nil if too many uploads are in progress.
    package func begin(for repository: Repository, _ algorithm: DigestAlgorithm) -> UploadSession? {
        let id = UploadID(
            for: "\(repository)", at: StoreClock.system.milliseconds() / 1000,
            random: (0..<11).map { _ in UInt8.random(in: 0...255) }, algorithm: algorithm)
        let session = UploadSession(id, of: repository, in: store)
        return sessions.withLock { sessions -> UploadSession? in
            guard sessions.count < Self.atMost else { return nil }
            sessions[id] = session
            return session
        }
    }

    /// Returns the upload with the given ID if it belongs to this repository.
    package func find(_ text: String, in repository: Repository) async throws -> UploadSession? {
        guard let id = UploadID(text, for: "\(repository)") else { return nil }
        if let session = sessions.withLock({ $0[id] }) { return session }
        return try await openings.locked {
            if let session = sessions.withLock({ $0[id] }) { return session }
            guard let parked = try await store.parkedUpload(id) else { return nil }
            let session = UploadSession(id, of: repository, in: store, parked: parked)
            sessions.withLock { $0[id] = session }
            return session
        }
    }

    package func forget(_ session: UploadSession) {
        sessions.withLock { _ = $0.removeValue(forKey: session.id) }
    }

    /// Cancels an upload and discards its data.
    package func cancel(_ session: UploadSession) async {
        forget(session)
        await session.cancel()
    }

    /// Leaves an upload on disk for the next request to resume, because the store currently accepts no more
    /// data.
    func park(_ session: UploadSession) async {
        // Concurrent lookups wait until the upload is parked.
        await openings.locked {
            forget(session)
            await session.park()
        }
    }

    /// Cancels the uploads that have been idle for `age`.
    package func sweep(unusedFor age: Duration) async {
        let now = ContinuousClock.now
        let old = sessions.withLock { sessions -> [UploadSession] in
            let old = sessions.values.filter { $0.lastUse + age <= now }
            for session in old { sessions[session.id] = nil }
            return old
        }
        for session in old { await session.cancel() }
        let begun = StoreClock.system.milliseconds() / 1000 - age.components.seconds
        await store.dropUploads(begunBefore: begun)
    }
}
