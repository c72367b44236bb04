import Logging
import Support

extension ChunkStore {
    /// Opens the store in `configuration.directory`, creating it if necessary and recovering from a crash.
    /// - Parameter progress: called every second with the current step during a long index migration or
    ///   rebuild. Canceling the task aborts that work, and the next open starts it again.
    /// - Throws: `StoreError.inUse` if another process has the store open, `.notAStore`, `.newerFormat`,
    ///   `.badConfiguration`, `CancellationError`, or disk and index errors. A failed open makes only changes
    ///   that a later open would also make.
    public static func open(
        _ configuration: Configuration, files: any FileSystem = PosixFileSystem(),
        clock: StoreClock = .system, logger: Logger,
        progress: @escaping @Sendable (String) -> Void = { _ in }
    ) async throws -> ChunkStore {
        try await open(
            configuration, files: files, clock: clock, logger: logger, faults: [], progress: progress)
    }

    /// Like `open`, with injected faults, for tests that check whether they are detected.
    package static func open(
        _ configuration: Configuration, files: any FileSystem, clock: StoreClock, logger: Logger,
        faults: InjectedFaults, progress: @escaping @Sendable (String) -> Void = { _ in }
    ) async throws -> ChunkStore {
        let watch = StartupMonitor(report: progress)
        let configuration = try configuration.validated()
        let pool = try makePool(name: "store", threads: configuration.threads)
        let workers = try makePool(name: "store-ingest", threads: configuration.threads)
        do {
            return try await withTaskCancellationHandler {
                try await pool.run {
                    try StoreOpener(
                        configuration: configuration, files: files, clock: clock, logger: logger, pool: pool,
                        workers: workers, faults: faults, watch: watch
                    ).run()
                }
            } onCancel: {
                watch.stop()
            }
        } catch {
            await Thread.run {
                workers.stop()
                pool.stop()
            }
            throw error
        }
    }

    private static func makePool(name: String, threads: Int) throws(StoreError) -> BlockingPool {
        do { return try BlockingPool(name: name, threads: threads) } catch { throw StoreError(error) }
    }
}

/// Performs the steps of opening a store, in order (Sources/ChunkStore/store-format.md). Blocks.
struct StoreOpener {
    static let versionText = "edgenode store 1\n"

    let configuration: ChunkStore.Configuration
    let files: any FileSystem
    let clock: StoreClock
    let logger: Logger
    let pool: BlockingPool
    let workers: BlockingPool
    let faults: InjectedFaults
    let watch: StartupMonitor

    var layout: StoreLayout { StoreLayout(root: configuration.directory) }

    func run() throws -> ChunkStore {
        do {
            let lock = try claimDirectory()
            try checkVersion()
            let databases = try DatabaseFiles(files)
            let index = try openIndex(databases)
            do {
                let packs = try recoverPacks(index.connection)
                let parked = try recoverIngests(index.connection)
                index.connection.setWatch(nil)
                let store = try assemble(index, of: databases, packs: packs, ingests: parked, lock: lock)
                let sweeper = store.maintenance.sweeper
                // Unlisted pack contents show that the index is older than the files, even if it was closed cleanly.
                let isComplete = index.wasClean && store.environment.quarantine.packFiles().isEmpty
                if isComplete || store.index.suspectReason != nil {
                    sweeper.swept.fire()
                } else {
                    pool.submit { sweeper.sweep() }
                }
                store.maintenance.start()
                return store
            } catch {
                if (try? index.connection.setLeftState(.unopened)) != nil {
                    databases.releaseLog(of: layout.index)
                }
                throw error
            }
        } catch {
            if watch.isStopped { throw CancellationError() }
            if let error = error as? FileError { throw StoreError(error) }
            throw error
        }
    }

    private func claimDirectory() throws -> OpenFile {
        try makeRoot()
        try rejectUnrelatedFiles()
        guard let lock = try files.lock(layout.lock) else {
            throw StoreError.inUse(directory: layout.root)
        }
        return lock
    }

    /// Creates the directory and any missing parents.
    private func makeRoot() throws {
        var path = layout.root
        var missing: [String] = []
        while try files.size(at: path) == nil {
            missing.append(path)
            guard let slash = path.lastIndex(of: "/"), slash > path.startIndex else { break }
            path = String(path[..<slash])
        }
        for path in missing.reversed() {
            try files.makeDirectory(path)
            let parent = path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "."
            try files.synchronizeDirectory(parent.isEmpty ? "/" : parent)
        }
    }

    /// Rejects a directory that has no version file and contains files that do not belong to a store.
    private func rejectUnrelatedFiles() throws {
        guard try version() == nil else { return }
        let ours: Set = [
            "lock", "blobs", "ingest", "packs", "version", "version.new", "catalog", "hosted.log",
            "hosted.log.new", "quarantine", "chunk-maps",
        ]
        let databases = ["index.", "derived.sqlite", "catalog-"]
        let stranger = try files.list(layout.root).sorted().first { name in
            !ours.contains(name) && !databases.contains { name.hasPrefix($0) }
        }
        if let stranger {
            throw StoreError.notAStore(directory: layout.root, found: "it contains \(stranger)")
        }
    }

    /// Returns the version file's content, or nil if the file is missing or a power failure left it empty.
    private func version() throws -> String? {
        guard try files.size(at: layout.version) != nil else { return nil }
        let bytes = try files.read(0..<64, of: try files.open(layout.version, .read))
        return bytes.contains { $0 != 0 } ? String(decoding: bytes, as: UTF8.self) : nil
    }

    /// Checks the version file, or creates it. It is created last, because it marks a new store as complete.
    private func checkVersion() throws {
        if let text = try version() {
            if text == Self.versionText { return try makeDirectories() }
            let number = text.split(separator: " ").last.flatMap { Int($0.dropLast()) }
            if text.hasPrefix("edgenode store "), let number {
                throw StoreError.newerFormat(what: layout.root, found: number, supported: 1)
            }
            throw StoreError.notAStore(directory: layout.root, found: "unrecognized version file")
        }
        try makeDirectories()
        let new = layout.version + ".new"
        let file = try files.open(new, .create)
        try files.truncate(file, to: 0)
        try files.write(Array(Self.versionText.utf8), to: file, at: 0)
        try files.synchronize(file)
        try files.rename(new, to: layout.version)
        try files.synchronizeDirectory(layout.root)
    }

    /// Runs cleanup that the next start can repeat, so a failure does not prevent opening.
    private func tidy(_ body: () throws(FileError) -> Void) {
        do { try body() } catch {
            logger.debug("cleanup failed; retrying at the next start", metadata: ["reason": "\(error)"])
        }
    }

    /// Creates the missing subdirectories. A power failure may have left the version file without them.
    private func makeDirectories() throws {
        for directory in [layout.blobs, layout.ingest, layout.packs]
        where try files.size(at: directory) == nil { try files.makeDirectory(directory) }
    }

    /// Unlinks packs that are not in the index and truncates the open pack to its committed length. Does
    /// neither if the index is suspect. In a store with hosted content these bytes go to the quarantine, because an
    /// index that was restored from a copy may be older than the packs.
    private func recoverPacks(_ index: SQLiteConnection) throws -> (
        next: Int64, unsealed: PackRow?, bytes: Int64
    ) {
        let rows = try index.packs()
        let known = Set(rows.map(\.id))
        let isSuspected = index.suspectReason != nil
        var next = (rows.map(\.id).max() ?? 0) + 1
        for name in try files.list(layout.packs) {
            guard let id = StoreLayout.number(in: name, suffix: ".pack") else { continue }
            next = max(next, id + 1)
            if known.contains(id) || isSuspected { continue }
            tidy { () throws(FileError) in
                guard try files.size(at: layout.hostedLog) != nil else {
                    return try files.unlink(layout.pack(id))
                }
                try Quarantine.makeDirectory(in: layout, files)
                try files.rename(layout.pack(id), to: Quarantine.newPackFile(in: layout))
            }
        }
        var unsealed = isSuspected ? nil : rows.last { !$0.sealed }
        if let open = unsealed, !(try cut(open)) {
            logger.error(
                "the store's newest pack file is missing or truncated, so recently stored content may be lost; check the disk",
                metadata: ["pack": "\(open.id)"])
            try index.setPack(open.id, length: open.length, sealed: true)
            unsealed = nil
        }
        return (next, unsealed, rows.reduce(0) { $0 + $1.length })
    }

    /// Truncates the pack to its committed length. Returns false if it is shorter than that.
    private func cut(_ pack: PackRow) throws -> Bool {
        guard let size = try files.size(at: layout.pack(pack.id)), size >= pack.length else { return false }
        if size > pack.length {
            if try files.size(at: layout.hostedLog) != nil,
                let tail = try? files.read(
                    pack.length..<size, of: try files.open(layout.pack(pack.id), .read))
            {
                let header = [UInt8](repeating: 0, count: PackWriter.headerCount)
                tidy { () throws(FileError) in
                    try Quarantine.write(
                        header + tail, to: Quarantine.newPackFile(in: layout), in: layout, files)
                }
            }
            tidy { () throws(FileError) in
                try files.truncate(try files.open(layout.pack(pack.id), .readWrite), to: pack.length)
            }
        }
        return true
    }

    /// Finds the partials that can be resumed and unlinks the rest.
    private func recoverIngests(_ index: SQLiteConnection) throws -> IngestRegistry {
        var registry = IngestRegistry()
        let names = try files.list(layout.ingest)
        let isSuspected = index.suspectReason != nil
        for name in names.sorted() {
            if let id = StoreLayout.number(in: name, suffix: ".part") {
                registry.nextID = max(registry.nextID, id + 1)
                if let parked = try recoverPartial(id),
                    try isSuspected || index.blob(parked.expected) == nil,
                    registry.parked[parked.expected] == nil
                {
                    registry.parked[parked.expected] = parked
                } else {
                    try discard([layout.partialMap(id), layout.partialOffer(id), layout.partial(id)])
                }
            } else if let id = StoreLayout.number(in: name, suffix: ".map") {
                registry.nextID = max(registry.nextID, id + 1)
                if try files.size(at: layout.partial(id)) == nil { try discard([layout.partialMap(id)]) }
            } else if let id = StoreLayout.number(in: name, suffix: ".offer") {
                if try files.size(at: layout.partial(id)) == nil { try discard([layout.partialOffer(id)]) }
            }
        }
        return registry
    }

    private func recoverPartial(_ id: Int64) throws -> ParkedPartial? {
        guard let mapSize = try files.size(at: layout.partialMap(id)), mapSize <= 64 << 20 else { return nil }
        let map = try files.open(layout.partialMap(id), .read)
        guard let contents = PartialMap.decode(try files.read(0..<mapSize, of: map)) else { return nil }
        let size = try files.size(at: layout.partial(id)) ?? 0
        guard contents.present.end <= size, contents.present.count >= Ingest.smallestKept else { return nil }
        return ParkedPartial(
            id: id, expected: contents.expected, size: contents.size, present: contents.present,
            reserved: contents.present.count, offer: try? recoverOffer(id, of: contents))
    }

    private func recoverOffer(_ id: Int64, of partial: PartialMap.Contents) throws -> PartialOffer? {
        let path = layout.partialOffer(id)
        guard let size = partial.size, let length = try files.size(at: path) else { return nil }
        let bytes = try files.read(0..<min(length, 64 << 20), of: files.open(path, .read))
        if let offer = PartialOffer.decode(bytes, of: partial.expected, size: size), !offer.isEmpty {
            return offer
        }
        try discard([path])
        return nil
    }

    private func discard(_ paths: [String]) throws {
        for path in paths where try files.size(at: path) != nil {
            tidy { () throws(FileError) in try files.unlink(path) }
        }
    }

    private func assemble(
        _ opened: OpenedIndex, of databases: DatabaseFiles,
        packs: (next: Int64, unsealed: PackRow?, bytes: Int64), ingests: IngestRegistry, lock: OpenFile
    ) throws -> ChunkStore {
        let index = opened.connection
        let (configuration, layout, files, pool) = (configuration, layout, files, pool)
        let ages = try AgeClock(clock, index)
        let clock = ages.clock
        let space = SpaceAccount(Watermarks(configuration), directory: layout.root, files: files)
        space.add(try index.totals("files").bytes + packs.bytes)
        space.add(ingests.parked.values.reduce(0) { $0 + $1.reserved })
        let packFiles = PackFiles(files: files, layout: layout, openFiles: 64)
        let packWriter = PackWriter(
            files: files, layout: layout, nextID: packs.next, unsealed: packs.unsealed,
            sizeLimit: configuration.packSizeLimit)
        let indexRepair = IndexRepair()
        let readers = ReaderPool(on: pool, indexRepair: indexRepair) { () throws(StoreError) in
            try SQLiteConnection(path: layout.index, writable: false, files: databases)
        }
        let catalog = CatalogUpdater(
            layout: layout, databases: databases, readers: readers, pool: pool, logger: logger,
            isInStep: opened.wasClean && opened.isCopied)
        let writer = try IndexWriter(indexRepair: indexRepair) {
            WriteStage(
                connection: index, files: files, layout: layout, clock: clock, space: space,
                packFiles: packFiles, packs: packWriter)
        }
        let storeIndex = StoreIndex(
            readers: readers, writer: writer, catalog: catalog, databases: databases, layout: layout)
        let environment = StoreEnvironment(
            configuration: configuration, layout: layout, files: files, clock: clock, logger: logger,
            pool: pool, workers: workers)
        let cache = HotCache(limits: configuration.memory, packFiles: packFiles, clock: clock)
        let blobReader = BlobReader(environment: environment, cache: cache, packFiles: packFiles)
        let blobWriter = BlobWriter(
            environment: environment, index: storeIndex, cache: cache, events: EventHub(), space: space,
            health: DiskHealth(logger: logger))
        if let refusal = opened.refusal { blobWriter.health.refused(refusal) }
        return try makeStore(
            environment, storeIndex, blobReader, blobWriter, ages: ages, registry: ingests, lock: lock)
    }

    /// Creates the components that build on reading and writing blobs, and the store itself.
    private func makeStore(
        _ environment: StoreEnvironment, _ index: StoreIndex, _ blobReader: BlobReader,
        _ blobWriter: BlobWriter, ages: AgeClock, registry: IngestRegistry, lock: OpenFile
    ) throws(StoreError) -> ChunkStore {
        let ingests = IngestManager(
            environment: environment, index: index, blobWriter: blobWriter, openBlobs: blobReader.openBlobs,
            registry: registry)
        let usage = UsageTracker(environment: environment, index: index, cache: blobWriter.cache, ages: ages)
        let nameLoader = NameLoader(environment: environment, index: index, cache: blobWriter.cache)
        let maintenance: StoreMaintenance
        do {
            maintenance = try StoreMaintenance(
                environment: environment, index: index, blobReader: blobReader, blobWriter: blobWriter,
                usage: usage, ingests: ingests, nameLoader: nameLoader, faults: faults)
        } catch {
            index.writer.stop()
            throw StoreError(error)
        }
        return ChunkStore(
            environment: environment, index: index, blobReader: blobReader, blobWriter: blobWriter,
            ingests: ingests, usage: usage, nameLoader: nameLoader, maintenance: maintenance, lock: lock)
    }
}
