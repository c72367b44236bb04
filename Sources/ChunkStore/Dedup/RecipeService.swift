import Logging
import Support
import Synchronization

/// Opens deduplicated blobs for reading and removes those that can no longer be rebuilt.
final class RecipeService: RecipeOpener {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let blobWriter: BlobWriter
    private let chunkReader: ChunkReader
    private let ingests: IngestManager
    private let proofs = RecipeVerifier()
    /// The running removals, by the number of the chunk that failed verification.
    private let damaged = Mutex<[Int64: Task<Void, Never>]>([:])

    init(
        environment: StoreEnvironment, index: StoreIndex, blobWriter: BlobWriter, chunkReader: ChunkReader,
        ingests: IngestManager
    ) {
        self.environment = environment
        self.index = index
        self.blobWriter = blobWriter
        self.chunkReader = chunkReader
        self.ingests = ingests
    }

    func open(_ blob: BlobRow, with connection: SQLiteConnection) throws -> (any RecipeReader)? {
        try chunkReader.recipeReader(for: blob, with: connection)
    }

    func verify(_ reader: any RecipeReader, rebuilt: Int64) async throws {
        guard let reader = reader as? PackRecipeReader else { return }
        try await proofs.demand(reader, rebuilt: rebuilt, on: environment.workers) {
            !self.ingests.registry.withLock { $0.isClosed }
        }
    }

    /// Removes every blob whose recipe uses the chunk; the chunk is deleted with the last one. Originals are
    /// quarantined, other blobs are refetched on demand, and a later deduplication stores the chunk again.
    func chunkIsDamaged(_ number: Int64) {
        damaged.withLock { running in
            guard running[number] == nil else { return }
            running[number] = Task {
                await self.dropUsers(ofChunk: number)
                _ = self.damaged.withLock { $0.removeValue(forKey: number) }
            }
        }
    }

    private func dropUsers(ofChunk number: Int64) async {
        do {
            let users = try await index.readers.read { try $0.blobs(usingChunk: number) }
            for user in users {
                try await blobWriter.dropDamaged(user.digest, "chunk \(number) failed verification")
            }
        } catch {
            environment.logger.error(
                "failed to remove the blobs that share a corrupt piece of deduplicated data",
                metadata: ["reason": "\(error)"])
        }
    }

    func damageIsDropped() async {
        for task in damaged.withLock({ Array($0.values) }) { await task.value }
    }
}
