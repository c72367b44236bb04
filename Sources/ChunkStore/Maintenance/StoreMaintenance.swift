import Logging
import Support
import Synchronization

/// Runs the background work of an open store: indexing the chunks of new blobs, deduplicating cold blobs,
/// rehydrating hot ones, expiring old content, evicting above the high watermark, and scrubbing.
///
/// Reading and hashing share one `CPUBudget` and run on two low-priority threads, one for indexing and
/// deduplication and one for the scrub. All work stops immediately when the store closes.
final class StoreMaintenance: Sendable {
    let chunkIndexer: ChunkIndexer
    let indexing: IndexingQueue
    let deduplicator: Deduplicator
    let coldBlobs: ColdBlobScanner
    let rehydrations: RehydrationQueue
    let evictor: Evictor
    let pinResolver: PinResolver
    let expiry: AgeExpiry
    let packRewriter: PackRewriter
    let chunkReader: ChunkReader
    let recovery: IndexRecovery
    let sweeper: OrphanSweeper
    let diskProbe: DiskProbe
    let quarantine: QuarantineRecovery
    private let deduplicatedOriginals: DeduplicatedOriginals
    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let blobReader: BlobReader
    private let blobWriter: BlobWriter
    private let usage: UsageTracker
    private let ingests: IngestManager
    private let indexingPool: BlockingPool
    private let scrubbing: BlockingPool
    private let indexingRateLimit: Throttle
    private let scrubPace: Throttle
    private let indexCheck = QueryInterrupter()
    private let state = Mutex(State())
    private let quarantineChecks = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    /// New blobs are indexed once none has arrived for this long, since an image arrives in many parts.
    /// Maintenance also waits this long after startup, so that requests go first: its full scans take
    /// seconds of CPU time for a million names.
    private static let quietTime = Duration.seconds(5)

    private struct State {
        var tasks: [Task<Void, Never>] = []
    }

    init(
        environment: StoreEnvironment, index: StoreIndex, blobReader: BlobReader, blobWriter: BlobWriter,
        usage: UsageTracker, ingests: IngestManager, nameLoader: NameLoader, faults: InjectedFaults = []
    ) throws(ThreadError) {
        self.environment = environment
        self.index = index
        self.blobReader = blobReader
        self.blobWriter = blobWriter
        self.usage = usage
        self.ingests = ingests
        indexingPool = try BlockingPool(name: "store-settle", threads: 1, yields: true)
        scrubbing = try BlockingPool(name: "store-scrub", threads: 1, yields: true)
        let budget = CPUBudget()
        indexingRateLimit = Throttle(budget: budget)
        scrubPace = Throttle(budget: budget, rate: environment.configuration.maintenance.scrubRate)
        pinResolver = PinResolver(environment: environment, index: index)
        expiry = AgeExpiry(
            environment: environment, index: index, cache: blobWriter.cache, events: blobWriter.events,
            usage: usage, pinResolver: pinResolver)
        packRewriter = PackRewriter(
            environment: environment, index: index, packFiles: blobReader.packFiles, blobWriter: blobWriter
        )
        chunkReader = ChunkReader(
            environment: environment, packFiles: blobReader.packFiles,
            recipes: blobReader.recipes)
        sweeper = OrphanSweeper(environment: environment, index: index)
        recovery = IndexRecovery(
            environment: environment, index: index, health: blobWriter.health, events: blobWriter.events,
            nameLoader: nameLoader,
            sweeper: sweeper)
        diskProbe = DiskProbe(
            environment: environment, index: index, space: blobWriter.space, health: blobWriter.health,
            ingests: ingests, recovery: recovery)
        chunkIndexer = ChunkIndexer(
            environment: environment, index: index, blobReader: blobReader, chunkReader: chunkReader,
            events: blobWriter.events, thread: indexingPool)
        deduplicator = Deduplicator(
            environment: environment, index: index, blobReader: blobReader, blobWriter: blobWriter,
            chunkReader: chunkReader, chunkIndexer: chunkIndexer, thread: indexingPool, faults: faults)
        let turns = BlobTurns(throttle: indexingRateLimit)
        indexing = IndexingQueue(
            environment: environment, index: index, blobWriter: blobWriter, chunkIndexer: chunkIndexer,
            deduplicator: deduplicator, turns: turns)
        let selective = SelectiveDeduplicator(
            environment: environment, index: index, blobReader: blobReader, blobWriter: blobWriter,
            chunkIndexer: chunkIndexer, deduplicator: deduplicator, thread: indexingPool,
            turns: turns)
        coldBlobs = ColdBlobScanner(selective: selective, pinResolver: pinResolver, usage: usage)
        let rehydrator = Rehydrator(
            environment: environment, index: index, blobReader: blobReader, blobWriter: blobWriter,
            chunkReader: chunkReader, ingests: ingests, thread: indexingPool, throttle: indexingRateLimit)
        quarantine = QuarantineRecovery(
            environment: environment, index: index, blobReader: blobReader, blobWriter: blobWriter,
            chunkReader: chunkReader, throttle: indexingRateLimit)
        evictor = Evictor(
            environment: environment, index: index, blobReader: blobReader, blobWriter: blobWriter,
            ingests: ingests, usage: usage, pinResolver: pinResolver, packRewriter: packRewriter,
            selective: selective, throttle: indexingRateLimit, faults: faults)
        rehydrations = RehydrationQueue(rehydrator: rehydrator, evictor: evictor, turns: turns)
        deduplicatedOriginals = DeduplicatedOriginals(
            environment: environment, index: index, rehydrations: rehydrations, throttle: indexingRateLimit)
    }

    /// Returns a scrubber that reads on `thread`.
    func scrubber(on thread: BlockingPool, recompresses: Bool) -> Scrubber {
        let checker = BlobChecker(
            environment: environment, index: index, blobReader: blobReader, chunkReader: chunkReader,
            recompresses: recompresses)
        return Scrubber(
            environment: environment, index: index, blobWriter: blobWriter, checker: checker, thread: thread)
    }

    /// Starts the background tasks. Call this once, before the store is used.
    func start() {
        blobWriter.space.setReclaimer(evictor)
        blobReader.recipes.set(
            RecipeService(
                environment: environment, index: index, blobWriter: blobWriter, chunkReader: chunkReader,
                ingests: ingests))
        index.readers.indexRepair.set { [recovery] in try await recovery.replaceIndex(because: $0) }
        blobWriter.events.add { [weak self] event in self?.note(event) }
        guard environment.configuration.maintenance.isEnabled else { return }
        let catalog = index.catalog
        blobWriter.events.add { catalog.note($0) }
        rehydrations.start()
        let rounds = Task { await self.rounds() }
        let news = Task { await self.indexNewBlobs() }
        let scrub = Task { await self.scrub() }
        let copies = Task { await catalog.follow() }
        let repairs = Task { await self.watchQuarantine() }
        let disk = Task { await self.watchDisk() }
        state.withLock { $0.tasks = [rounds, news, scrub, copies, repairs, disk] }
    }

    /// Gives space back when other programs fill the disk. A round is too late for that: a kubelet checks every ten
    /// seconds whether to evict pods.
    private func watchDisk() async {
        await sweeper.swept.wait()
        var backoff = Backoff(initial: .seconds(1), maximum: .seconds(30))
        await PeriodicTask.run(after: .seconds(1)) {
            guard environment.configuration.guaranteedSize > 0 else { return .seconds(10) }
            if await evictor.yieldDiskSpace() { backoff.reset() }
            return backoff.next()
        }
    }

    func checkQuarantineSoon() { quarantineChecks.continuation.yield() }

    /// Checks the quarantine at startup and when a blob in it is stored again, without waiting for a round.
    private func watchQuarantine() async {
        await sweeper.swept.wait()
        checkQuarantineSoon()
        for await _ in quarantineChecks.stream {
            await attempt("check the quarantine") { try await quarantine.run(isThorough: false) }
        }
    }

    /// Stops all background work and waits for it to finish.
    func stop() async {
        let tasks = state.withLock { $0.tasks }
        indexingRateLimit.stop()
        scrubPace.stop()
        for task in tasks { task.cancel() }
        await indexCheck.stop()
        for task in tasks { await task.value }
        await rehydrations.stop()
        blobWriter.space.setReclaimer(nil)
        evictor.advisor.withLock { $0 = nil }
        blobReader.recipes.set(nil)
        index.readers.indexRepair.set(nil)
        await chunkIndexer.close()
        await Thread.run {
            self.indexingPool.stop()
            self.scrubbing.stop()
        }
    }

    private func note(_ event: StoreEvent) {
        indexing.note(event)
        switch event {
        case .published(let digest, _):
            evictor.uses.noteStored(digest)
            if environment.quarantine.item(digest) != nil { checkQuarantineSoon() }
        case .named(let references):
            for reference in references { evictor.uses.noteStored(reference.digest) }
            if references.contains(where: { environment.quarantine.item($0.digest) != nil }) {
                checkQuarantineSoon()
            }
        default: break
        }
    }

    // MARK: Rounds

    private var quietTime: Duration { min(Self.quietTime, environment.configuration.maintenance.interval) }

    private func rounds() async {
        await sweeper.swept.wait()
        await PeriodicTask.run(after: quietTime) {
            if indexingRateLimit.isStopped { return nil }
            await round()
            return environment.configuration.maintenance.interval
        }
    }

    /// Runs all maintenance that is due.
    func round() async {
        await diskProbe.probe()
        chunkReader.runs.dropIdle()
        await usage.flushTouches(isWritten: false)
        await attempt("check the quarantine") { try await quarantine.run(isThorough: false) }
        await attempt("record cache hits") {
            try await evictor.uses.update()
            try await evictor.passChangedUses()
        }
        await attempt("prune the chunk index") { try await indexing.prune() }
        // A backlog can take hours, and must not delay eviction.
        let limits = environment.configuration.maintenance
        await attempt("index chunks") {
            try await indexing.catchUp(within: limits.isEnabled ? limits.interval : nil)
        }
        if await expiry.areAgesDue() {
            await attempt("remove expired content") { _ = try await expiry.dropUnused() }
        }
        await rehydrations.runRound()
        await attempt("scan deduplicated blobs") { try await deduplicatedOriginals.scanNextBatch() }
        await attempt("rehydrate sole copies") { try await deduplicatedOriginals.rehydrateSoleCopies() }
        await attempt("deduplicate") { try await coldBlobs.deduplicateNextBatch() }
        await attempt("deduplicate") { try await evictor.deduplicateUnused() }
        await evictor.trim(isPaced: true)
        await attempt("compact packs") { _ = try await packRewriter.rewritePacks(sealing: false) }
    }

    func postponeIndexing() { indexingRateLimit.postpone(by: quietTime) }

    func yield(to load: ClientLoad) {
        for throttle in [indexingRateLimit, scrubPace] { throttle.yield(to: load, pause: quietTime) }
    }

    /// Indexes new blobs without waiting for the next round, because other versions of a module are cheaper to
    /// fetch once it is indexed.
    private func indexNewBlobs() async {
        await sweeper.swept.wait()
        await indexing.follow(quietTime: quietTime) {
            await attempt("index chunks") { try await indexing.catchUp() }
        }
    }

    // MARK: Scrub

    /// How often the scrub saves its position. Each save syncs the index.
    private static let scrubSaveInterval = Duration.seconds(30)

    private func scrub() async {
        guard environment.configuration.maintenance.scrubRate > 0 else { return }
        let pace = scrubPace
        await PeriodicTask.run(after: quietTime) {
            if pace.isStopped { return nil }
            await attempt("scrub") {
                _ = try await recovery.checkIndex(on: scrubbing, until: indexCheck)
                let after = try await index.readers.read { try $0.scrubbedRow() }
                let walk = scrubber(on: scrubbing, recompresses: false)
                let saved = Atomic(monotonicNanoseconds())
                let report = try await walk.walk(
                    after: after, skipsNew: true, pace: { pace.spend($0) },
                    progress: { _, row in
                        let now = monotonicNanoseconds()
                        guard now - saved.load(ordering: .relaxed) >= Self.scrubSaveInterval.nanoseconds
                        else { return }
                        saved.store(now, ordering: .relaxed)
                        try? await self.index.setScrubbedRow(row)
                    })
                guard report.isComplete else { return }
                try await index.setScrubbedRow(0)
                index.catalog.compareAll()
                // The old index is no longer needed once all content has been verified.
                try await scrubbing.run {
                    try AuxiliaryDatabase.discard(
                        self.environment.layout.damagedIndex, in: self.index.databases)
                }
            }
            return Scrubber.period
        }
    }

    private func attempt(_ what: String, _ body: () async throws -> Void) async {
        do { try await body() } catch is CancellationError { return } catch {
            if indexingRateLimit.isStopped { return }
            environment.logger.log(
                level: .ofUnstored(error), "store maintenance failed",
                metadata: ["doing": "\(what)", "reason": "\(error)"])
        }
    }
}

extension SQLiteConnection {
    fileprivate func scrubbedRow() throws(StoreError) -> Int64 {
        try first("SELECT value FROM state WHERE key = 'scrubbed'") { $0.integer(0) } ?? 0
    }
}

extension StoreIndex {
    fileprivate func setScrubbedRow(_ row: Int64) async throws {
        try await writer.transaction {
            try $0.connection.run(
                """
                INSERT INTO state(key, value) VALUES ('scrubbed', ?)
                ON CONFLICT(key) DO UPDATE SET value = excluded.value
                """, .integer(row))
        }
    }
}
