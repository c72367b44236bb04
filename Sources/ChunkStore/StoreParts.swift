import Content
import Logging
import Synchronization

/// What the parts of an open store share.
package final class StoreParts: Sendable {
    private let settings: Mutex<ChunkStore.Configuration>
    package let layout: Layout
    package let files: any FileSystem
    let ages: AgeClock
    /// What uses are noted by: `ages`.
    package var clock: StoreClock { ages.clock }
    package let logger: Logger
    /// For short work: reads, lookups.
    package let pool: BlockingPool
    /// For the ingests' writing and hashing, so that no lookup waits behind it.
    let workers: BlockingPool
    /// For databases beside the index.
    package let databases: DatabaseFiles
    package let readers: ReaderPool
    let catalog: CatalogKeeper
    package let writer: IndexWriter
    package let packFiles: PackFiles
    package let space: SpaceAccount
    package let events: EventHub
    let health: DiskHealth
    package let recipes = RecipeHook()
    let cache: HotCache
    let runs = MadeRuns()
    /// Uses that are not in the index yet.
    let uses = Mutex(WaitingUses())
    let hits = Mutex(WaitingHits())
    /// When names were held against the age limits last, and how many there were of any kind then or since, at least.
    let agesLooked = Mutex<(time: Int64, names: Int64)?>(nil)
    /// How many names were looked up in the index on disk.
    let nameReads = Atomic(0)
    let promises = Promises()
    let openBlobs = OpenBlobs()
    let comparisons = Mutex<[Digest: FileComparison]>([:])
    let pinReach = Mutex<PinReach?>(nil)
    /// Set once nothing of an earlier crash is left.
    let swept = Signal()
    let ingests: Mutex<IngestRegistry>

    init(
        configuration: ChunkStore.Configuration, layout: Layout, files: any FileSystem, ages: AgeClock,
        logger: Logger, pool: BlockingPool, workers: BlockingPool, databases: DatabaseFiles,
        readers: ReaderPool, catalog: CatalogKeeper, writer: IndexWriter, packFiles: PackFiles,
        space: SpaceAccount, cache: HotCache, ingests: IngestRegistry
    ) {
        settings = Mutex(configuration)
        self.layout = layout
        self.files = files
        self.ages = ages
        self.logger = logger
        self.pool = pool
        self.workers = workers
        self.databases = databases
        self.readers = readers
        self.catalog = catalog
        self.writer = writer
        self.packFiles = packFiles
        self.space = space
        self.cache = cache
        self.ingests = Mutex(ingests)
        events = EventHub()
        health = DiskHealth(logger: logger)
    }

    package var configuration: ChunkStore.Configuration { settings.withLock { $0 } }

    /// Keeps as much and as long as `next` says, from now on.
    func takeLimits(of next: ChunkStore.Configuration) {
        settings.withLock { $0.takeLimits(of: next) }
        space.limit(capacity: next.capacity, reservedFree: next.reservedFree)
    }

    /// Why the index, which is damaged or outdated, cannot be made anew at present. Until it is, what it says is served, and
    /// neither acted on nor remembered. Nil = it is to be believed.
    var indexDoubt: StoreError? { databases.doubt(of: layout.index) }

    func forget(_ ingest: Ingest) {
        ingests.withLock { $0.running[ingest.id] = nil }
    }

    /// Whether somebody besides the cache holds the blob's file.
    func isInUse(_ digest: Digest) -> Bool {
        cache.letGoOfFile(digest)
        return openBlobs.isOpen(digest)
    }

    /// Commits what was put without sync, for whoever is about to list what is held. What a bad disk does not take is not.
    func commitPromises() async {
        if promises.isPending { try? await writer.transaction { _ in } }
    }

    /// Makes the file of a new ingest.
    func makePartial(_ id: Int64) async throws -> OpenFile {
        try await pool.run {
            try storing { () throws(FileError) in
                try self.files.open(self.layout.partial(id), .createNew)
            }
        }
    }

    /// Looks whether a disk that took nothing takes something again, though nobody brings it anything.
    func tryDisk() async {
        let undeleted = ingests.withLock { registry in
            defer { registry.undeleted.removeAll() }
            return registry.undeleted
        }
        for id in undeleted { _ = try? await pool.run { self.discardPartial(id, reserved: 0) } }
        guard let refusal = health.refusal else { return }
        do {
            let id = try ingests.withLock { registry throws(StoreError) in try registry.takeID() }
            let file = try await makePartial(id)
            defer { pool.submit { self.discardPartial(id, reserved: 0) } }
            let fits = try await pool.run {
                try storing { () throws(FileError) in
                    try self.files.write([UInt8](repeating: 1, count: 4096), to: file, at: 0)
                    try self.files.synchronize(file)
                }
                return try self.space.couldFit(refusal.size)
            }
            try await renewDoubtedIndex()
            try await writer.transaction { _ in }
            if fits { health.took(.max) }
        } catch { health.refused(error) }
    }

    /// Keeps a partial for later. Of two of the same digest the one with fewer bytes goes.
    func park(_ partial: ParkedPartial) {
        let needless: ParkedPartial? = ingests.withLock { registry in
            if let held = registry.parked[partial.expected], held.present.count > partial.present.count {
                return partial
            }
            return registry.parked.updateValue(partial, forKey: partial.expected)
        }
        if let needless { pool.submit { self.discardPartial(needless.id, reserved: needless.reserved) } }
    }

    /// Gives up the parked partial of a digest, unless somebody goes on with it by now.
    func discardParked(_ expected: Digest) async throws {
        guard let partial = ingests.withLock({ $0.parked.removeValue(forKey: expected) }) else { return }
        try await pool.run { self.discardPartial(partial.id, reserved: partial.reserved) }
    }

    /// Gives up the parked partials whose blobs came another way meanwhile.
    func discardNeedlessPartials() async throws {
        let parked = ingests.withLock { $0.parked.keys.sorted() }
        if parked.isEmpty || indexDoubt != nil { return }
        let held = try await readers.read { connection in
            try parked.filter { try connection.blob($0) != nil }
        }
        for digest in held { try await discardParked(digest) }
    }

    /// Takes a partial and its map off the disk. Blocks.
    func discardPartial(_ id: Int64, reserved: Int64) {
        // The map goes first: a part without a map is discarded at the next open, a map alone means nothing.
        for path in [layout.partialMap(id), layout.partial(id)] {
            do throws(FileError) { try files.unlink(path) } catch  where error.isNotFound {
                continue
            } catch {
                ingests.withLock { _ = $0.undeleted.insert(id) }
                logger.log(
                    level: .ofUnstored(StoreError(error)), "cannot remove a partial yet",
                    metadata: ["reason": "\(error)"])
            }
        }
        space.add(-reserved)
    }
}
