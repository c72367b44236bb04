import Logging
import Support
import Synchronization

/// A content-addressed store in one directory, with blobs named by digest and references that point at them
/// (Sources/ChunkStore/store-format.md).
///
/// Published data survives a crash; only unpublished data may be lost. All blocking work runs on the store's
/// own threads.
public final class ChunkStore: Sendable {
    public typealias Configuration = StoreConfiguration
    public typealias AgeLimit = StoreConfiguration.AgeLimit
    public typealias MemoryLimits = StoreConfiguration.MemoryLimits

    package let environment: StoreEnvironment
    package let index: StoreIndex
    package let tagsInUse = TagsInUse()
    let blobReader: BlobReader
    let blobWriter: BlobWriter
    let ingests: IngestManager
    let usage: UsageTracker
    let nameLoader: NameLoader
    let verifier: FileVerifier
    /// Stored here as well as in `blobWriter`, so that a cache hit follows one pointer.
    let cache: HotCache
    let maintenance: StoreMaintenance
    /// The directory's lock file, held until the store is closed.
    private let lock: Mutex<OpenFile?>
    private let isClosed = Mutex(false)

    init(
        environment: StoreEnvironment, index: StoreIndex, blobReader: BlobReader, blobWriter: BlobWriter,
        ingests: IngestManager, usage: UsageTracker, nameLoader: NameLoader, maintenance: StoreMaintenance,
        lock: OpenFile
    ) {
        self.environment = environment
        self.index = index
        self.blobReader = blobReader
        self.blobWriter = blobWriter
        self.ingests = ingests
        self.usage = usage
        self.nameLoader = nameLoader
        cache = blobWriter.cache
        verifier = FileVerifier(
            environment: environment, index: index, cache: blobWriter.cache, blobWriter: blobWriter,
            ingests: ingests)
        self.maintenance = maintenance
        self.lock = Mutex(lock)
    }

    package var space: SpaceAccount { blobWriter.space }
    var events: EventHub { blobWriter.events }
    var health: DiskHealth { blobWriter.health }

    public var configuration: Configuration { environment.configuration }

    /// Applies new retention settings: `capacity`, the watermarks, the free space limits, `deduplicateAfter`,
    /// `deduplicatesSoleCopies`, `maxUnused` and `kept`. All other settings keep their initial values. Content
    /// above the new limits is removed within a minute.
    /// - Throws: `StoreError.badConfiguration`, in which case nothing has changed.
    public func applyLimits(of next: Configuration) throws(StoreError) {
        let next = try next.validated()
        environment.applyLimits(of: next)
        space.limit(to: Watermarks(next))
    }

    /// Calls `handler` for every future event. It runs on the thread that raised the event and must return
    /// quickly.
    public func observe(_ handler: @escaping @Sendable (StoreEvent) -> Void) {
        events.add(handler)
    }

    /// Commits pending writes, parks the running ingests, closes the index and unlocks the directory. Later
    /// calls throw `StoreError.closed`.
    public func close() async {
        let first = isClosed.withLock { !exchange(&$0, with: true) }
        guard first else { return }
        await maintenance.stop()
        let running = ingests.registry.withLock { registry in
            registry.isClosed = true
            return registry.running.values.compactMap(\.ingest)
        }
        for ingest in running { await ingest.park() }
        await flushTouches()
        // The access times, which have just been written, stand in for uses that are lost.
        try? await maintenance.evictor.uses.update(isWritten: true)
        do {
            try await index.writer.transaction { stage in
                try stage.synchronizeUnlinks()
                try self.usage.ages.keep(in: stage.connection)
                try stage.connection.setLeftState(.closed)
            } visible: { _ in
                self.index.databases.releaseLog(of: self.environment.layout.index)
            }
        } catch {
            environment.logger.warning(
                "failed to close the store cleanly; the next start checks for leftover files",
                metadata: ["reason": "\(error)"])
        }
        await index.catalog.finish(copies: environment.configuration.maintenance.isEnabled)
        await Thread.run {
            self.index.readers.close()
            self.index.writer.stop()
            self.environment.workers.stop()
            self.environment.pool.stop()
        }
        lock.withLock { lock in
            if let cached = lock { environment.files.unlock(cached) }
            lock = nil
        }
    }
}
