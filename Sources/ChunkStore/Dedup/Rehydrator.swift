import Support
import Synchronization

/// Converts deduplicated blobs back into whole files. The file is rebuilt, verified, synced and moved into
/// place, and then the recipe is deleted.
struct Rehydrator: Sendable {
    let environment: StoreEnvironment
    let index: StoreIndex
    let blobReader: BlobReader
    let blobWriter: BlobWriter
    let chunkReader: ChunkReader
    let ingests: IngestManager
    let thread: BlockingPool
    let throttle: Throttle

    /// Returns nil if the blob is not deduplicated, or is corrupt and was removed.
    func reader(of digest: Digest) async throws -> PackRecipeReader? {
        guard let row = try await index.readers.read({ try $0.blob(digest) }), row.location == .recipe else {
            return nil
        }
        do {
            return try await index.readers.read { try chunkReader.recipeReader(for: row, with: $0) }
        } catch StoreError.damaged(_, let what) {
            try await dropDamaged(row, what)
            return nil
        }
    }

    /// Rehydrates a blob whose size the caller has reserved. The reservation is released if that fails.
    /// - Returns: false if the blob is no longer deduplicated, is corrupt and was removed, or the store is closing.
    /// - Throws: disk and index errors. The blob then stays deduplicated.
    func rehydrate(_ row: BlobRow, through rehydration: Rehydration) async throws -> Bool {
        let id: Int64
        do {
            id = try ingests.registry.withLock { registry throws(StoreError) in try registry.takeID() }
        } catch {
            blobWriter.space.add(-row.size)
            throw error
        }
        let file: OpenFile
        do { file = try await write(rehydration, to: id) } catch {
            rehydration.abandon()
            // Nothing was moved, so release the reservation even if no file exists yet.
            await Thread.run { ingests.discardPartial(id, reserved: row.size) }
            if error is CancellationError { return false }
            guard case StoreError.damaged(_, let what) = error else { throw error }
            try await dropDamaged(row, what)
            return false
        }
        do {
            if try await commit(row, id, file) { return true }
            await discardUnlessMoved(id, row.size)
            return false
        } catch {
            await discardUnlessMoved(id, row.size)
            throw error
        }
    }

    /// Writes the blob in steps, so that the work moves to threads of normal priority as soon as a reader shares it.
    /// - Throws: `CancellationError` if the store is closing.
    private func write(_ rehydration: Rehydration, to id: Int64) async throws -> OpenFile {
        let reader = rehydration.reader
        let file = try await environment.pool.run {
            try storing { () throws(FileError) in
                try environment.files.open(environment.layout.partial(id), .createNew)
            }
        }
        let hasher = Mutex(DigestHasher(reader.recipe.blob.algorithm))
        for offset in stride(from: 0, to: reader.size, by: 1 << 20) {
            if throttle.isStopped { throw CancellationError() }
            let range = offset..<min(offset + (1 << 20), reader.size)
            let isAwaited = rehydration.isAwaited.load(ordering: .relaxed)
            try await (isAwaited ? environment.workers : thread).run {
                let bytes = try reader.readHere(range, isAwaited: isAwaited)
                hasher.withLock { $0.update(bytes) }
                try bytes.withUnsafeBytes { raw in
                    try storing { () throws(FileError) in
                        try environment.files.write(raw, to: file, at: offset)
                    }
                }
            }
            rehydration.noteWritten(range.upperBound, to: file)
        }
        guard hasher.withLock({ $0.finalize() }) == reader.recipe.blob else {
            throw StoreError.damaged(
                reader.recipe.blob,
                what: "rebuilding the deduplicated blob produced data that does not match its digest")
        }
        try await environment.workers.run {
            try storing { () throws(FileError) in try environment.files.synchronize(file) }
        }
        return file
    }

    /// Removes a corrupt blob, unless it has been removed or stored again in the meantime.
    private func dropDamaged(_ row: BlobRow, _ what: String) async throws {
        await blobReader.recipes.opener?.damageIsDropped()
        guard let now = try await index.readers.read({ try $0.blob(row.digest) }), now.id == row.id,
            now.location == .recipe
        else { return }
        try await blobWriter.dropDamaged(row.digest, what)
    }

    private func commit(_ row: BlobRow, _ id: Int64, _ file: OpenFile) async throws -> Bool {
        let isDeduplicated: @Sendable (WriteStage) throws -> Bool = { stage in
            let now = try stage.connection.blob(row.digest)
            return now?.id == row.id && now?.location == .recipe
        }
        return try await index.writer.perform(
            prepare: { stage in
                guard try isDeduplicated(stage) else { return false }
                try stage.moveIntoPlace(stage.layout.partial(id), as: row.digest, size: row.size)
                return true
            },
            apply: { stage, moved in
                guard moved else { return false }
                // Another operation in the same group removed the blob. Starting over deletes the moved file.
                guard try isDeduplicated(stage) else { throw IndexWriter.StartOver() }
                try stage.connection.setPlace(.file, ofBlob: row.id)
                try stage.connection.deleteRecipe(blob: row.id)
                return true
            },
            visible: { rehydrated in
                guard rehydrated else { return }
                blobReader.openBlobs.note(row.digest, file)
                let object = StoredObject(digest: row.digest, size: row.size, body: .file(file))
                blobWriter.cache.committed(object, [])
                blobWriter.events.send(.rehydrated(row.digest, size: row.size))
            })
    }

    /// Releases the reserved space unless the file was moved, in which case the writer's group releases it.
    private func discardUnlessMoved(_ id: Int64, _ size: Int64) async {
        await Thread.run {
            if case .some(.some) = try? environment.files.size(at: environment.layout.partial(id)) {
                ingests.discardPartial(id, reserved: size)
            }
        }
    }
}
