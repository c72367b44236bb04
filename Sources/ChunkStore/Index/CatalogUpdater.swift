import Logging
import Support
import Synchronization

/// Copies index changes to the catalog asynchronously, shortly after each commit and without delaying it.
final class CatalogUpdater: Sendable {
    private struct State {
        /// Names that changed since they were last copied.
        var names: Set<ReferenceName> = []
        var pinsChanged = false
        /// Whether `names` may be incomplete, so that a full comparison is needed.
        var isBehind: Bool
    }
    /// Names copied per transaction, so that other readers can run in between.
    private static let step = 500
    private static let nameLimit = 100_000
    /// A store with at most this many names is small enough to compare fully while closing.
    private static let fewNames = 20_000

    private let layout: StoreLayout
    private let databases: DatabaseFiles
    private let readers: ReaderPool
    private let pool: BlockingPool
    private let logger: Logger
    private let state: Mutex<State>
    private let catalog = Mutex<Catalog?>(nil)
    private let gate = AsyncMutex()
    private let (changes, changed) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    /// - Parameter isInStep: whether the catalog on disk is up to date with the index.
    init(
        layout: StoreLayout, databases: DatabaseFiles, readers: ReaderPool, pool: BlockingPool,
        logger: Logger,
        isInStep: Bool
    ) {
        self.layout = layout
        self.databases = databases
        self.readers = readers
        self.pool = pool
        self.logger = logger
        state = Mutex(State(isBehind: !isInStep))
    }

    /// Records which names changed. Called by the index writer after each commit.
    func note(_ event: StoreEvent) {
        switch event {
        case .named(let references): note(references.map(\.name))
        case .unnamed(let names): note(names)
        default: break
        }
    }

    private func note(_ names: [ReferenceName]) {
        state.withLock { state in
            if state.names.count < Self.nameLimit {
                state.names.formUnion(names)
            } else {
                state.isBehind = true
            }
        }
        changed.yield()
    }

    func notePins() {
        state.withLock { $0.pinsChanged = true }
        changed.yield()
    }

    /// Schedules a full comparison at the next change.
    func compareAll() { state.withLock { $0.isBehind = true } }

    /// Copies changes until the task is canceled.
    func follow() async {
        // Requests to a newly opened store take priority over a full comparison.
        if state.withLock({ $0.isBehind }) {
            do { try await Task.sleep(for: .seconds(5)) } catch { return }
        }
        await attempt { try await copy() }
        for await _ in changes {
            // Batch changes that happen close together.
            do { try await Task.sleep(for: .milliseconds(20)) } catch { return }
            await attempt { try await copy() }
        }
    }

    /// Copies the remaining changes at shutdown. A large comparison is left to the next start.
    /// - Parameter copies: if false, only closes the catalog.
    func finish(copies: Bool) async {
        await attempt {
            guard copies else { return }
            let isBehind = state.withLock { $0.isBehind }
            let names = try await readers.read { try $0.totals("refs").count }
            if !isBehind || names <= Self.fewNames { try await copy() }
        }
        catalog.withLock { $0 = nil }
    }

    /// Copies the pending changes.
    func copy() async throws {
        try await gate.locked {
            // The catalog must not be ahead of the index on disk.
            if databases.isDetached(layout.index) { return compareAll() }
            do {
                if state.withLock({ $0.isBehind }) { try await compare() }
                while try await pool.run({ try self.copyNames() }) {}
            } catch {
                compareAll()
                // Release the scan's memory, since the next comparison may be hours away.
                try? await pool.run { self.readers.endWalk() }
                throw error
            }
        }
    }

    /// Copies the numbers of new chunks. This must happen before a recipe that uses them replaces a blob's
    /// file.
    func copyChunks() async throws {
        try await gate.locked { try await pool.run { try self.copyNewChunks() } }
    }

    /// - Parameter limit: if the catalog has more chunks than this, deleted chunks are purged from it.
    private func copyNewChunks(limit: Int64 = .max) throws {
        try withCatalog { catalog in
            // A recipe's chunk numbers must never be missing, because they cannot be recovered once the
            // blob's file is gone.
            try catalog.durably {
                if limit < .max, try catalog.connection.chunkCount() > limit { try catalog.forgetChunks() }
                var last = try catalog.connection.lastChunk()
                while true {
                    let chunks = try readers.readHere { try $0.chunkNumbers(after: last, limit: 1000) }
                    guard let end = chunks.last else { return }
                    try catalog.add(chunks)
                    last = end.number
                }
            }
        }
    }

    /// Copies a batch of changed names, and the pins if they changed. Returns true if names may remain.
    /// Blocks.
    private func copyNames() throws -> Bool {
        // Read the generation first, so that the names and their rows are at least as new.
        let mark = try readers.readHere { try $0.mark() }
        let (names, pinsChanged) = state.withLock { state in
            let names = Array(state.names.prefix(Self.step))
            state.names.subtract(names)
            defer { state.pinsChanged = false }
            return (names, state.pinsChanged)
        }
        let (pins, cached) = try readers.readHere {
            connection -> ([String], [(name: ReferenceName, cached: StoredReference?)]) in
            let cached = try names.map { name in
                (name: name, cached: try connection.storedReference(name.text))
            }
            return (try pinsChanged ? connection.pins() : [], cached)
        }
        let isLast = names.count < Self.step
        try withCatalog { catalog in
            try catalog.connection.transaction {
                for (name, cached) in cached {
                    if let cached { try catalog.set(cached) } else { try catalog.remove(name.text) }
                }
                if pinsChanged { try catalog.setPins(pins) }
                if isLast && mayBeComplete { try catalog.setMark(mark) }
            }
        }
        return !isLast
    }

    /// Whether no changes are known to be missing, and everything read from the index is durable.
    private var mayBeComplete: Bool {
        !databases.isDetached(layout.index) && !state.withLock { $0.isBehind }
    }

    /// Compares all names in the catalog with the index and fixes the differences.
    private func compare() async throws {
        state.withLock { state in
            state.isBehind = false
            state.pinsChanged = true
        }
        try await pool.run {
            let count = try self.readers.readHere { try $0.chunkCount() }
            // Deleted chunks are purged in bulk once they are the majority.
            try self.copyNewChunks(limit: 2 * count + 1000)
        }
        var name: String? = ""
        while let from = name {
            try Task.checkCancellation()
            let begin = monotonicNanoseconds()
            name = try await pool.run { try self.compareNames(after: from) }
            // There may be a million names and nothing waits for them, so use at most half a CPU.
            let took = Duration.nanoseconds(monotonicNanoseconds() - begin)
            if name != nil { try await Task.sleep(for: max(.milliseconds(5), took)) }
        }
        try await pool.run { self.readers.endWalk() }
    }

    /// - Returns: the last name compared, or nil at the end.
    private func compareNames(after name: String) throws -> String? {
        // The index is read outside `withCatalog`, which would discard the catalog if the index is corrupt.
        let indexed = try readers.readHere(isStep: true) {
            try $0.encodedReferences(after: name, limit: Self.step)
        }
        let last = indexed.count < Self.step ? nil : indexed.last?.name
        let copied = try withCatalog { try $0.encodedRows(after: name, through: last, limit: 2 * Self.step) }
        if indexed.elementsEqual(copied, by: { $0.row == $1 }) { return last }
        let (names, unchanged) = (Set(indexed.map(\.name)), Set(copied))
        let changed = try readers.readHere(isStep: true) { connection in
            try indexed.filter { !unchanged.contains($0.row) }.compactMap {
                try connection.storedReference($0.name)
            }
        }
        try withCatalog { catalog in
            try catalog.connection.transaction {
                for gone in try catalog.names(after: name, through: last) where !names.contains(gone) {
                    try catalog.remove(gone)
                }
                for reference in changed { try catalog.set(reference) }
            }
        }
        return last
    }

    /// Runs `body` with the catalog. A corrupt catalog is discarded and later rebuilt from the index.
    private func withCatalog<Result>(_ body: (Catalog) throws -> Result) throws -> Result {
        try catalog.withLock { catalog in
            let open = try catalog ?? Catalog(layout.catalog, in: databases)
            catalog = open
            do { return try body(open) } catch let error as StoreError where error.isDamagedDatabase {
                catalog = nil
                compareAll()
                try AuxiliaryDatabase.discard(layout.catalog, in: databases)
                throw error
            }
        }
    }

    private func attempt(_ body: () async throws -> Void) async {
        do { try await body() } catch is CancellationError { return } catch {
            logger.log(
                level: .ofUnstored(error), "failed to update the catalog", metadata: ["reason": "\(error)"]
            )
        }
    }
}
