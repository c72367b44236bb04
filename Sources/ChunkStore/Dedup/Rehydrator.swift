import Support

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

    /// - Returns: false if the blob is not deduplicated or `shouldStop` returned true.
    /// - Throws: `StoreError.noSpace`, `.damaged`, or disk and index errors. The blob then stays
    ///   deduplicated.
    func rehydrate(_ digest: Digest, shouldStop: @escaping @Sendable () -> Bool) async throws -> Bool {
        let found = try await thread.run { () -> (BlobRow, PackRecipeReader)? in
            try index.readers.readHere { connection in
                guard let row = try connection.blob(digest), row.location == .recipe,
                    let reader = try chunkReader.recipeReader(for: row, with: connection)
                else { return nil }
                return (row, reader)
            }
        }
        guard let (row, reader) = found else { return false }
        let id = try ingests.registry.withLock { registry throws(StoreError) in try registry.takeID() }
        try await blobWriter.space.reserve(row.size)
        let file: OpenFile
        do {
            let written = try await throttle.behind.locked {
                try await thread.run { try write(reader, to: id, shouldStop) }
            }
            guard let written else {
                await discardUnlessMoved(id, row.size)
                return false
            }
            file = written
        } catch {
            // Nothing was moved, so release the reservation even if no file exists yet.
            await Thread.run { ingests.discardPartial(id, reserved: row.size) }
            throw error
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

    /// Returns nil if stopped. Blocks.
    private func write(_ reader: PackRecipeReader, to id: Int64, _ shouldStop: () -> Bool) throws -> OpenFile?
    {
        let file = try storing { () throws(FileError) in
            try environment.files.open(environment.layout.partial(id), .createNew)
        }
        var hasher = DigestHasher(reader.recipe.blob.algorithm)
        var offset: Int64 = 0
        while offset < reader.size {
            if shouldStop() { return nil }
            let bytes = try reader.readHere(offset..<min(offset + (1 << 20), reader.size))
            hasher.update(bytes)
            let at = offset
            try bytes.withUnsafeBytes { raw in
                try storing { () throws(FileError) in try environment.files.write(raw, to: file, at: at) }
            }
            offset += Int64(bytes.count)
        }
        guard hasher.finalize() == reader.recipe.blob else {
            throw StoreError.damaged(
                reader.recipe.blob,
                what: "rebuilding the deduplicated blob produced data that does not match its digest")
        }
        try storing { () throws(FileError) in try environment.files.synchronize(file) }
        return file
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
