import Deflate
import Logging
import Support

/// The result of deduplicating a blob.
package enum DeduplicationOutcome: Sendable, Equatable {
    /// The blob was deduplicated, which added `stored` bytes to packs.
    case deduplicated(stored: Int64)
    /// Deduplication would save too little space, or the blob is a sole copy.
    case notWorthwhile
    /// The blob cannot be chunked and stays a whole file.
    case refused(ChunkingError)
    /// The blob is not, or no longer, stored as a whole file.
    case notAFile
}

/// The fraction of a blob's size that deduplication must save.
struct DeduplicationThreshold: Sendable {
    var others: Double
    /// The threshold for compressed layers, whose chunks take more space in packs than in the layer.
    var layers: Double
    /// Whether a sole copy is deduplicated regardless of the configuration.
    var includesSoleCopies = false
}

/// Converts whole blobs into recipes. It copies the missing chunks into packs, verifies that the recipe
/// reproduces the digest, commits the recipe and unlinks the file.
///
/// One blob is processed at a time, on a low-priority thread. Chunks are committed in batches before the
/// recipe that uses them, and are deleted if the recipe is never committed.
final class Deduplicator: Sendable {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let blobReader: BlobReader
    private let blobWriter: BlobWriter
    private let chunkReader: ChunkReader
    private let chunkIndexer: ChunkIndexer
    private let thread: BlockingPool
    private let faults: InjectedFaults
    private let gate = AsyncMutex()

    init(
        environment: StoreEnvironment, index: StoreIndex, blobReader: BlobReader, blobWriter: BlobWriter,
        chunkReader: ChunkReader, chunkIndexer: ChunkIndexer, thread: BlockingPool, faults: InjectedFaults
    ) {
        self.environment = environment
        self.index = index
        self.blobReader = blobReader
        self.blobWriter = blobWriter
        self.chunkReader = chunkReader
        self.chunkIndexer = chunkIndexer
        self.thread = thread
        self.faults = faults
    }

    /// - Parameters:
    ///   - pace: receives the size of each read; returning false stops the work.
    ///   - isClosing: whether the stop is due to the store closing, in which case the next start cleans up.
    /// - Throws: `StoreError.damaged` if the blob's file does not match its digest, or disk and index errors.
    ///   The blob then stays a whole file.
    func deduplicate(
        _ digest: Digest, leastSaving: DeduplicationThreshold, pace: @escaping @Sendable (Int) -> Bool,
        isClosing: () -> Bool = { true }
    ) async throws -> DeduplicationOutcome {
        try await gate.locked {
            if let refusal = index.suspectReason { throw refusal }
            for _ in 0..<3 {
                let attempt: DeduplicationOutcome?
                do {
                    attempt = try await deduplicateOnce(digest, leastSaving, pace)
                } catch ChunkingError.stopped {
                    // The blob was evicted.
                    return .notAFile
                } catch is CancellationError {
                    if !isClosing() { await dropCopied() }
                    throw CancellationError()
                }
                if attempt == .refused(.stopped), !isClosing() { await dropCopied() }
                if let attempt { return attempt }
                // Chunks left by this attempt may depend on chunks that were removed.
                try await index.writer.transaction { try $0.connection.deleteUnusedChunks() }
            }
            return .notWorthwhile
        }
    }

    /// Like `deduplicate`, but without a rate limit, because a caller is waiting.
    func deduplicate(
        _ digest: Digest, leastSaving: Double, shouldStop: @escaping @Sendable () -> Bool, isClosing: Bool
    ) async throws -> DeduplicationOutcome {
        try await deduplicate(
            digest,
            leastSaving: DeduplicationThreshold(
                others: leastSaving, layers: leastSaving, includesSoleCopies: true),
            pace: { _ in !shouldStop() }, isClosing: { isClosing })
    }

    /// Deletes chunks that no recipe uses, after waiting for any running deduplication.
    func dropUnused() async throws {
        try await gate.locked {
            try await index.writer.transaction { try $0.connection.deleteUnusedChunks() }
        }
    }

    /// - Returns: nil if chunks were removed in the meantime; the caller retries.
    private func deduplicateOnce(
        _ digest: Digest, _ leastSaving: DeduplicationThreshold, _ pace: @escaping @Sendable (Int) -> Bool
    ) async throws -> DeduplicationOutcome? {
        let found = try await thread.run { () -> (BlobRow, BackgroundBlobSource)? in
            guard let row = try self.index.readers.readHere({ try $0.blob(digest) }), row.location == .file,
                let source = try self.blobReader.source(of: row)
            else { return nil }
            return (row, source)
        }
        guard let (row, source) = found else { return .notAFile }
        if row.staysWhole { return .refused(.told) }
        let sparesSoleCopy = !leastSaving.includesSoleCopies
        if sparesSoleCopy, try await needsOwnFile(row) { return .notWorthwhile }
        // No layer can meet an infinite threshold.
        if leastSaving.layers == .infinity,
            try await thread.run({ GzipHeader(try source.read(0..<min(source.size, 64 << 10))) != nil })
        {
            return .notWorthwhile
        }
        let plan: ChunkPlan
        do {
            let limit = environment.configuration.memory.chunkPlanBytes
            plan = try await thread.run {
                try Chunkers.plan(source, byteLimit: limit, shouldStop: { !pace(0) })
            }
        } catch let refusal as ChunkingError {
            return .refused(refusal)
        }
        let cuts = faults.contains(.wrongChunkOffset) ? Self.displaced(plan.cuts) : plan.cuts
        let content = plan.content(of: source)
        let deltaBase = try await thread.run {
            plan.layer == nil
                ? nil : try SimilarChunks(of: plan, self.chunkIndexer, self.index, self.chunkReader)
        }
        let copier = ChunkCopier(
            index: index, space: blobWriter.space, chunkReader: chunkReader, thread: thread, cuts: cuts,
            content: content, isLayer: plan.layer != nil,
            deltaBase: deltaBase,
            pace: pace)
        let needed = try await thread.run { try copier.missing() }
        guard let needed else { return .refused(.stopped) }
        guard Self.saving(plan, needed) >= (plan.layer == nil ? leastSaving.others : leastSaving.layers)
        else {
            return .notWorthwhile
        }
        var marks: [CompressedCheckpoint] = []
        if let layer = plan.layer {
            do {
                marks = try await thread.run {
                    let uncompressed = GzipSource(source, header: layer.header)
                    return try RecompressionVerifier.marks(of: source, layer, uncompressed, pace: pace)
                }
            } catch let refusal as ChunkingError {
                return .refused(refusal)
            }
        }
        let outcome: DeduplicationOutcome?
        do { outcome = try await commit(row, source, plan, marks, copier, sparesSoleCopy, pace) } catch {
            // `deduplicate` handles cancellation, because it knows the cause.
            if !(error is CancellationError) { await dropCopied() }
            throw error
        }
        switch outcome {
        case .notWorthwhile?, .refused(.irreproducible)?: await dropCopied()
        default: break
        }
        return outcome
    }

    private func needsOwnFile(_ row: BlobRow) async throws -> Bool {
        try await index.readers.read { try $0.needsOwnFile(row, self.environment) }
    }

    /// Deletes the chunks of an abandoned deduplication, since the disk may be short of space.
    private func dropCopied() async {
        try? await index.writer.transaction(frees: true) { try $0.connection.deleteUnusedChunks() }
    }

    /// Returns the fraction of a blob that deduplication saves if `needed` bytes of chunks must be added.
    private static func saving(_ plan: ChunkPlan, _ needed: Int64) -> Double {
        guard let layer = plan.layer else { return 1 - Double(needed) / Double(max(1, plan.size)) }
        // Individual chunks compress about a tenth worse than the whole layer.
        return 1 - Double(needed) / Double(max(1, layer.openSize)) * 1.1
    }

    private func commit(
        _ row: BlobRow, _ source: BackgroundBlobSource, _ plan: ChunkPlan, _ marks: [CompressedCheckpoint],
        _ copier: ChunkCopier, _ sparesSoleCopy: Bool, _ pace: @escaping @Sendable (Int) -> Bool
    ) async throws -> DeduplicationOutcome? {
        let copied: ChunkCopier.Copied
        switch try await copier.copy() {
        case .done(let done): copied = done
        case .stopped: return .refused(.stopped)
        case .chunksWent: return nil
        }
        let names = copied.numbers.map { ChunkName.number($0) }
        let runs = ChunkRuns(copied.numbers + copied.bases)
        let recipe = try plan.recipe(blob: row.digest, names: names, marks: marks)
        let encoded = recipe.encoded()
        guard encoded.count <= PackRecord.maximumCount else { return .notWorthwhile }
        // The layer may have more files than the decoder accepts. Check before the layer depends on the
        // recipe.
        if plan.layer != nil, (try? Recipe(decoding: encoded)) != recipe {
            return .refused(.irreproducible(.files))
        }
        if !faults.contains(.skipTrialRebuild) {
            guard try await rebuild(recipe, in: runs, source, pace) else { return nil }
        }
        // The blob may have been pushed, or have lost its replica, while it was copied.
        if sparesSoleCopy, try await needsOwnFile(row) { return .notWorthwhile }
        if environment.originals.isOriginal(row.digest) {
            try await index.readers.read { [environment] connection in
                try ChunkMaps(layout: environment.layout, files: environment.files)
                    .write(row.digest, runs, from: connection)
            }
        }
        // If the index is lost, the recipe is unusable without the chunk numbers in the catalog.
        if environment.configuration.maintenance.isEnabled { try await index.catalog.copyChunks() }
        let record = PackRecord.encode(encoded, digest: Digest(of: encoded))
        guard try await commit(row, record, runs, plan.layer.map { .init(of: $0) }) else { return nil }
        return .deduplicated(stored: copied.bytes + Int64(record.count))
    }

    /// Verifies the recipe by reading the whole blob back through it.
    /// - Returns: false if chunks were removed or found corrupt in the meantime.
    private func rebuild(
        _ recipe: Recipe, in runs: ChunkRuns, _ source: BackgroundBlobSource,
        _ pace: @escaping @Sendable (Int) -> Bool
    ) async throws -> Bool {
        var rebuilt: Digest?
        var damage: String?
        do {
            rebuilt = try await thread.run {
                try self.index.readers.readHere {
                    try PackRecipeReader(recipe, in: runs, with: $0, self.chunkReader)
                }
                .digest(pace: pace)
            }
            if rebuilt == recipe.blob { return true }
            if rebuilt == nil { throw CancellationError() }
        } catch StoreError.damaged(_, let what) {
            damage = what
        }
        let actual = try await thread.run { try source.actualDigest { _ in true } }
        if actual != recipe.blob {
            throw StoreError.damaged(recipe.blob, what: "the file does not match its digest")
        }
        if let damage {
            // Wait until the blobs that use the corrupt chunk, and the chunk itself, are removed.
            await blobReader.recipes.opener?.damageIsDropped()
            environment.logger.info(
                "retrying deduplication", metadata: ["blob": "\(recipe.blob)", "reason": "\(damage)"])
            return false
        }
        environment.logger.error(
            "deduplication failed: the chunks do not rebuild the original blob, so the original file is kept",
            metadata: ["blob": "\(recipe.blob)"])
        throw StoreError.digestMismatch(expected: recipe.blob, found: rebuilt ?? recipe.blob)
    }

    /// - Returns: false if a chunk was removed in the meantime.
    private func commit(
        _ row: BlobRow, _ record: [UInt8], _ runs: ChunkRuns, _ form: Schema.NewerSchema?
    ) async throws -> Bool {
        let faults = faults
        return try await index.writer.perform(
            cost: record.count,
            prepare: { stage in
                if faults.contains(.unlinkBeforeCommit) {
                    try stage.files.unlink(stage.layout.blob(row.digest))
                }
                return try stage.append(record)
            },
            apply: { stage, location in
                guard let now = try stage.connection.blob(row.digest), now.id == row.id,
                    now.location == .file,
                    try stage.connection.countChunks(in: runs) == runs.count
                else { return false }
                if let form { try Schema.allow(form, in: stage.connection) }
                try stage.connection.setPlace(.recipe, ofBlob: row.id)
                try stage.connection.insertRecipe(blob: row.id, record: location, runs: runs)
                stage.dropFile(of: row.digest, size: row.size)
                return true
            },
            visible: { deduplicated in
                guard deduplicated else { return }
                self.blobWriter.cache.removed(row.digest, [])
                self.blobWriter.events.send(
                    .deduplicated(row.digest, size: row.size, stored: Int64(record.count)))
            })
    }

    private static func displaced(_ cuts: [Range<Int64>]) -> [Range<Int64>] {
        cuts.enumerated().map { index, cut in
            index == 1 && cut.lowerBound > 0 ? cut.lowerBound - 1..<cut.upperBound - 1 : cut
        }
    }
}
