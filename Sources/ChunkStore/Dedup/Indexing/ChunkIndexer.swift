import Deflate
import Logging
import Support
import Synchronization

/// Records which chunks the published blobs contain. It runs in the background on a
/// low-priority thread, and never delays publication.
final class ChunkIndexer: Sendable {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let blobReader: BlobReader
    private let chunkReader: ChunkReader
    private let events: EventHub
    private let thread: BlockingPool
    // Opened at first use.
    private let database = Mutex<DatabaseBox?>(nil)
    /// A second connection for lookups, open whenever `database` is. Indexing a large layer takes seconds,
    /// and requests must not wait for it.
    private let lookups = Mutex<DatabaseBox?>(nil)
    private struct State {
        /// The number of times that the database was discarded.
        var rebuildCount = 0
        /// Whether it has already been logged that the database is unavailable.
        var isMissing = false
    }
    private let state = Mutex(State())

    // Unchecked: the connection inside is used under the mutex above.
    private final class DatabaseBox: @unchecked Sendable {
        let derived: ChunkLocationDatabase
        init(_ derived: ChunkLocationDatabase) { self.derived = derived }
    }

    init(
        environment: StoreEnvironment, index: StoreIndex, blobReader: BlobReader, chunkReader: ChunkReader,
        events: EventHub, thread: BlockingPool
    ) {
        self.environment = environment
        self.index = index
        self.blobReader = blobReader
        self.chunkReader = chunkReader
        self.events = events
        self.thread = thread
    }

    /// Indexes a blob's chunks unless they are already indexed.
    ///
    /// - Parameter pace: is called between reads; returning false stops the work.
    /// - Returns: nil if the blob is not a whole file or the work was stopped.
    func indexChunks(
        _ digest: Digest, pace: @escaping @Sendable (Int) -> Bool
    ) async throws -> ChunkIndexingOutcome? {
        try await thread.run { try self.indexHere(digest, pace: pace) }
    }

    /// Returns nil if the blob's chunks are not indexed.
    func sharing(of blob: BlobRow) async throws -> ChunkSharing? {
        try await thread.run { try self.withDatabase { try ChunkSharing(of: blob, in: $0) } }
    }

    /// Like `sharing`, but does not wait for the blob that is being indexed. Blocks; callable on any thread.
    func sharingHere(of blob: BlobRow) -> ChunkSharing? {
        hints(or: nil) { try ChunkSharing(of: blob, in: $0) }
    }

    /// Returns the most similar blobs first, each with the fraction of this blob that it shares.
    func relatives(of digest: Digest) async throws -> [(digest: Digest, share: Double)] {
        try await thread.run {
            try self.withDatabase { derived in
                let all = Double(max(1, try derived.length(of: digest)))
                return try derived.relatives(of: digest).map {
                    (digest: $0.digest, share: Double($0.shared) / all)
                }
            }
        }
    }

    /// Whether an indexed blob is a layer, the only kind whose chunks total more than the blob's size.
    func isLayer(_ blob: BlobRow) async throws -> Bool {
        try await thread.run { try self.withDatabase { try $0.length(of: blob.digest) > blob.size } }
    }

    /// Returns the fraction of an indexed blob whose chunks are already in packs.
    func shareInPacks(_ digest: Digest) async throws -> Double {
        return try await thread.run {
            let chunks = try self.withDatabase { try $0.chunks(of: digest) }
            return try self.index.readers.readHere { connection in
                var (all, cached) = (Int64(0), Int64(0))
                for chunk in chunks {
                    all += chunk.length
                    if try connection.chunk(chunk.id) != nil { cached += chunk.length }
                }
                return Double(cached) / Double(max(1, all))
            }
        }
    }

    /// Records an outcome that was discovered only after indexing.
    func record(_ indexingOutcome: ChunkIndexingOutcome, of digest: Digest) async throws {
        try await thread.run {
            try self.withDatabase { try $0.record(indexingOutcome, of: digest, chunks: []) }
        }
    }

    func indexingOutcome(of digest: Digest) async throws -> ChunkIndexingOutcome? {
        try await thread.run { try self.withDatabase { try $0.indexingOutcome(of: digest) } }
    }

    func locations(of chunk: ChunkID) async throws -> [(digest: Digest, offset: Int64, length: Int64)] {
        try await thread.run { try self.withDatabase { try $0.locations(of: chunk) } }
    }

    /// Records that a blob was deduplicated.
    func recordDeduplicated(_ digest: Digest) async throws {
        try await thread.run { try self.withDatabase { try $0.recordDeduplicated(digest) } }
    }

    /// The number of times that the database was discarded. Each time, all blobs must be indexed again.
    var rebuildCount: Int { state.withLock { $0.rebuildCount } }

    /// Reconciles the database with the stored blobs. They can diverge after a crash, a full disk or missed
    /// events.
    func reconcile(shouldStop: @escaping @Sendable () -> Bool) async throws {
        try await thread.run {
            var after: Int64 = 0
            while !shouldStop() {
                let rows = try self.withDatabase { try $0.indexedBlobs(after: after, limit: 500) }
                guard let last = rows.last else { return }
                after = last.row
                let locations = try self.index.readers.readHere { connection in
                    try rows.map { try connection.blob($0.digest)?.location }
                }
                for (row, location) in zip(rows, locations)
                where location != (row.isDeduplicated ? .recipe : .file) {
                    try self.withDatabase { derived in
                        if location == .recipe {
                            // The layer is still needed as a delta base for later builds.
                            try derived.recordDeduplicated(row.digest)
                        } else {
                            try derived.forget(row.digest)
                        }
                    }
                }
            }
        }
    }

    /// Deletes the entries of removed blobs, unless they have been stored again.
    func forget(_ gone: [Digest]) async throws {
        try await thread.run {
            for digest in gone where try self.index.readers.readHere({ try $0.blob(digest) }) == nil {
                try self.withDatabase { try $0.forget(digest) }
            }
        }
    }

    /// Records the file locations of deduplicated layers, unless that is already done. The database may have
    /// been rebuilt since they were indexed.
    func listDeduplicated(shouldStop: @escaping @Sendable () -> Bool) async throws {
        if try await thread.run({ try self.withDatabase { try $0.knowsDeduplicated } }) { return }
        let before = rebuildCount
        var last: Int64? = 0
        while let after = last {
            if shouldStop() { return }
            // Work in steps, because space reclamation needs the same thread.
            last = try await thread.run { try self.listDeduplicated(after: after) }
        }
        guard rebuildCount == before else { return }
        try await thread.run { try self.withDatabase { try $0.setKnowsDeduplicated() } }
    }

    /// Blocks.
    /// - Returns: the last row processed, or nil at the end.
    private func listDeduplicated(after: Int64) throws -> Int64? {
        let rows = try index.readers.readHere { try $0.deduplicatedBlobs(after: after, limit: 8) }
        for row in rows {
            do {
                let recipe = try index.readers.readHere { try chunkReader.recipe(of: row, with: $0)?.recipe }
                if let recipe, recipe.compression != nil {
                    try withDatabase { try $0.recordDeduplicated(recipe) }
                }
            } catch StoreError.damaged {
                // The next read of the layer removes it.
                continue
            }
        }
        return rows.last?.id
    }

    /// Closes the database; it opens again when needed.
    func close() async {
        // Avoid waiting for the low-priority thread, which other work can starve for a long time.
        if database.withLockIfAvailable({ $0 == nil }) == true { return }
        await withCheckedContinuation { continuation in
            thread.submit {
                self.lookups.withLock { $0 = nil }
                self.database.withLock { $0 = nil }
                continuation.resume()
            }
        }
    }

    private func indexHere(_ digest: Digest, pace: (Int) -> Bool) throws -> ChunkIndexingOutcome? {
        let known = try withDatabase { try $0.indexingOutcome(of: digest) }
        if let known, known != .deduplicated { return known }
        guard let row = try index.readers.readHere({ try $0.blob(digest) }), row.location == .file,
            let source = try blobReader.source(of: row)
        else { return nil }
        let indexingOutcome: ChunkIndexingOutcome
        var chunks: [(id: ChunkID, range: Range<Int64>)] = []
        var recipe: Recipe?
        do {
            if row.staysWhole { throw ChunkingError.told }
            let plan = try Chunkers.plan(
                source, byteLimit: environment.configuration.memory.chunkPlanBytes, hashes: true,
                shouldStop: { !pace(0) })
            let ids = try plan.chunkIDs(in: source) { !pace(0) }
            chunks = zip(ids, plan.cuts).map { (id: $0, range: $1) }
            // Keep the recipe, so that a peer that requests it need not wait for the layer to be decompressed
            // again.
            if plan.layer != nil {
                recipe = try? plan.recipe(blob: digest, names: chunks.map { .id($0.id) })
            }
            indexingOutcome = .cut
        } catch let refusal as ChunkingError {
            switch refusal {
            case .stopped: return nil
            case .notWorthwhile: indexingOutcome = .notWorthwhile
            case .odd(let what):
                indexingOutcome = .odd
                environment.logger.info(
                    "blob not chunked", metadata: ["blob": "\(digest)", "reason": "\(what)"])
            case .irreproducible(let reason):
                indexingOutcome = ChunkIndexingOutcome(reason)
                environment.logger.info(
                    "layer not chunked", metadata: ["blob": "\(digest)", "reason": "\(reason.text)"])
                events.send(.irreproducible(digest, reason))
            }
        }
        try withDatabase { try $0.record(indexingOutcome, of: digest, chunks: chunks, recipe: recipe) }
        return indexingOutcome
    }

    /// Returns the layers that contain files with these names, and the files' ranges. Blocks; callable on any
    /// thread.
    func filesHere(named names: [Int64]) -> [(row: Int64, digest: Digest, locations: [Int64: Range<Int64>])] {
        hints(or: []) { derived in
            var layers: [Int64: (row: Int64, digest: Digest, locations: [Int64: Range<Int64>])] = [:]
            for name in names {
                for file in try derived.files(named: name) {
                    layers[file.row, default: (file.row, file.digest, [:])].locations[name] = file.range
                }
            }
            return Array(layers.values)
        }
    }

    /// Returns the whole blobs that have each of these chunks. Blocks; callable on any thread.
    func blobsHere(withChunksIn ranges: [ChunkID.Bounds]) -> [Digest] {
        hints(or: []) { derived in try ranges.flatMap(derived.blobs(withChunkIn:)) }
    }

    /// Returns the blobs whose chunks are not listed. Blocks; callable on any thread.
    func unlistedHere(among digests: [Digest]) -> [Digest] {
        hints(or: digests) { derived in try digests.filter { try derived.indexingOutcome(of: $0) != .cut } }
    }

    /// Returns the recipe of an indexed layer. Blocks; callable on any thread.
    func recipeHere(of digest: Digest) -> Recipe? {
        let recipe = hints(or: nil) { try $0.recipe(of: digest) }.flatMap { try? Recipe(decoding: $0) }
        // An earlier release, which does not know this table, may have reused the row for another blob.
        return recipe?.blob == digest ? recipe : nil
    }

    /// Runs a lookup, and returns `nothing` if the database is unavailable. Its content is only a hint.
    private func hints<Result>(or nothing: Result, _ body: (ChunkLocationDatabase) throws -> Result) -> Result
    {
        do {
            let result = try lookUp(body)
            state.withLock { $0.isMissing = false }
            return result
        } catch {
            let isKnown = state.withLock { exchange(&$0.isMissing, with: true) }
            if !isKnown {
                environment.logger.warning(
                    "chunk index unavailable; deduplication is reduced", metadata: ["reason": "\(error)"])
            }
            return nothing
        }
    }

    private func lookUp<Result>(_ body: (ChunkLocationDatabase) throws -> Result) throws -> Result {
        do {
            let found: Result? = try lookups.withLock { box in
                guard let open = box else { return nil }
                return try body(open.derived)
            }
            if let found { return found }
        } catch let error as StoreError where error.isDamagedDatabase {
            // `withDatabase` below discards the database.
        }
        return try withDatabase(body)
    }

    private func connect() throws -> DatabaseBox {
        let box = DatabaseBox(
            try ChunkLocationDatabase(path: environment.layout.derived, in: index.databases))
        let other = DatabaseBox(
            try ChunkLocationDatabase(path: environment.layout.derived, in: index.databases))
        lookups.withLock { $0 = other }
        return box
    }

    /// Runs `body` with the database. A corrupt database is discarded: it holds only hints, which are
    /// restored as blobs are indexed again.
    private func withDatabase<Result>(_ body: (ChunkLocationDatabase) throws -> Result) throws -> Result {
        try database.withLock { box in
            let open = try box ?? connect()
            box = open
            do { return try body(open.derived) } catch let error as StoreError where error.isDamagedDatabase {
                environment.logger.warning(
                    "chunk index is corrupt; rebuilding it", metadata: ["reason": "\(error)"])
            }
            box = nil
            lookups.withLock { $0 = nil }
            state.withLock { $0.rebuildCount += 1 }
            try AuxiliaryDatabase.discard(environment.layout.derived, in: index.databases)
            let fresh = try connect()
            box = fresh
            return try body(fresh.derived)
        }
    }
}
