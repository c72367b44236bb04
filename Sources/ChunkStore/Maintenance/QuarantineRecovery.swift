import Logging
import Support

/// Empties the quarantine: restores the blobs whose bytes are intact after all, and deletes those that are stored
/// again or are no longer originals.
final class QuarantineRecovery: Sendable {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let blobReader: BlobReader
    private let blobWriter: BlobWriter
    private let chunkReader: ChunkReader
    /// Tells whether the store is closing.
    private let throttle: Throttle
    private let lock = AsyncMutex()

    init(
        environment: StoreEnvironment, index: StoreIndex, blobReader: BlobReader, blobWriter: BlobWriter,
        chunkReader: ChunkReader, throttle: Throttle
    ) {
        (self.environment, self.index, self.throttle) = (environment, index, throttle)
        (self.blobReader, self.blobWriter, self.chunkReader) = (blobReader, blobWriter, chunkReader)
    }

    private var quarantine: Quarantine { environment.quarantine }
    private var files: any FileSystem { environment.files }

    /// Does nothing until the store knows its originals. A blob that fails is retried by the next call.
    /// - Parameter isThorough: whether to verify all blobs again, or only those that are new in the quarantine.
    func run(isThorough: Bool) async throws {
        guard environment.originals.areKnown, index.suspectReason == nil,
            try await !environment.pool.run({ self.quarantine.isEmpty() })
        else { return }
        try await lock.locked {
            for path in try await environment.pool.run({ self.quarantine.packFiles() }) {
                await attempt(path) { try await environment.pool.run { try self.extractOriginals(path) } }
            }
            try await index.writer.transaction(frees: true) { _ in self.quarantine.scan() }
            for digest in quarantine.items.keys.sorted() where !throttle.isStopped {
                await attempt("\(digest)") { try await recover(digest, isThorough: isThorough) }
            }
        }
    }

    private func attempt(_ what: String, _ body: () async throws -> Void) async {
        do { try await body() } catch {
            if throttle.isStopped { return }
            environment.logger.warning("failed to recover \(what) from the quarantine; will retry: \(error)")
        }
    }

    private func recover(_ digest: Digest, isThorough: Bool) async throws {
        if let row = try await index.readers.read({ try $0.blob(digest) }) {
            // The row may be the corrupt one, which a crash or an index rebuild brought back.
            guard let generation = quarantine.item(digest)?.generation else { return }
            let checker = BlobChecker(
                environment: environment, index: index, blobReader: blobReader, chunkReader: chunkReader)
            switch try await environment.pool.run({ try checker.check(row) { _ in !self.throttle.isStopped } }
            )
            {
            case .sound: return try await restoreNames(of: row, generation: generation)
            case .damaged(let what): try await blobWriter.dropDamaged(digest, what)
            case .changed, .stopped: return
            }
        }
        guard let item = quarantine.item(digest) else { return }
        guard isNeeded(digest) else { return try await discard(digest, generation: item.generation) }
        guard isThorough || !item.isChecked else { return }
        if let found = try await environment.pool.run({ try self.intactFile(of: digest, item.entry) }) {
            try await restore(found.source, from: found.path, generation: item.generation)
        } else {
            quarantine.markChecked(digest, generation: item.generation)
        }
    }

    private func isNeeded(_ digest: Digest) -> Bool {
        guard let item = quarantine.item(digest) else { return false }
        return item.isUnreadable || !item.entry.names.isEmpty || environment.originals.isOriginal(digest)
    }

    // MARK: Index changes

    private func discard(_ digest: Digest, generation: Int) async throws {
        try await index.writer.transaction(frees: true) { stage in
            guard !self.isNeeded(digest) else { return }
            if try stage.files.size(at: stage.layout.blob(digest)) != nil {
                stage.dropFile(of: digest, size: 0)
            }
            self.quarantine.remove(digest, generation: generation)
        }
    }

    /// Sets the `kept` names that the blob had, except those that were set again since.
    private func setNames(of digest: Digest, blob: Int64, in stage: WriteStage) throws -> [Reference] {
        guard let entry = quarantine.item(digest)?.entry else { return [] }
        if entry.staysWhole { try stage.connection.keepWhole(blob: blob) }
        let names = try entry.references(to: digest).filter { try stage.connection.reference($0.name) == nil }
        for name in names { try stage.connection.setReference(name, blob: blob, now: stage.now) }
        return names
    }

    private func restoreNames(of row: BlobRow, generation: Int) async throws {
        _ = try await index.writer.transaction { stage -> [Reference]? in
            guard try stage.connection.blob(row.digest)?.id == row.id else { return nil }
            return try self.setNames(of: row.digest, blob: row.id, in: stage)
        } visible: { names in
            guard let names else { return }
            self.blobWriter.cache.committed(nil, names)
            self.blobWriter.events.named(names)
            self.quarantine.remove(row.digest, generation: generation)
        }
    }

    private func restore(_ source: FileBlobSource, from path: String, generation: Int) async throws {
        let (digest, size) = (source.digest, source.size)
        _ = try await index.writer.perform(
            prepare: { stage -> Bool in
                guard try stage.connection.blob(digest) == nil else { return false }
                try stage.moveIntoPlace(path, as: digest, size: size, isDisposable: false)
                return true
            },
            apply: { stage, isMoved -> [Reference]? in
                guard isMoved, try stage.connection.blob(digest) == nil else { return nil }
                let blob = try stage.connection.insertBlob(
                    digest, size: size, location: .file, record: nil, now: stage.now)
                stage.spaceFreed(-size)
                return try self.setNames(of: digest, blob: blob, in: stage)
            },
            visible: { names in
                guard let names else { return }
                self.quarantine.remove(digest, generation: generation)
                self.blobReader.openBlobs.note(digest, source.file)
                self.blobWriter.cache.committed(
                    StoredObject(digest: digest, size: size, body: .file(source.file)), names)
                self.blobWriter.events.send(.published(digest, size: size))
                self.blobWriter.events.named(names)
                self.environment.logger.notice(
                    "restored \(digest) from the quarantine: it matches its digest")
            })
    }

    // MARK: Reading (blocks)

    /// Returns a synced file that matches the digest, rebuilding it from packs if necessary.
    private func intactFile(of digest: Digest, _ entry: QuarantineEntry) throws -> (
        path: String, source: FileBlobSource
    )? {
        for path in [quarantine.file(digest), environment.layout.blob(digest)] {
            if let source = try verified(path, as: digest) { return (path, source) }
        }
        let path = quarantine.newFile(digest)
        var source: FileBlobSource?
        defer { if source == nil { try? files.unlink(path) } }
        do {
            guard try copyRecord(of: digest, entry, to: path) || rebuild(digest, entry, to: path) else {
                return nil
            }
        } catch StoreError.damaged {
            return nil
        }
        source = try verified(path, as: digest)
        return source.map { (path, $0) }
    }

    private func verified(_ path: String, as digest: Digest) throws -> FileBlobSource? {
        guard let size = try files.size(at: path) else { return nil }
        let source = FileBlobSource(
            digest: digest, size: size, file: try files.open(path, .read), files: files)
        do {
            guard try source.actualDigest(pace: { _ in !throttle.isStopped }) == digest else { return nil }
        } catch StoreError.damaged {
            return nil
        }
        try files.synchronize(source.file)
        return source
    }

    private func copyRecord(of digest: Digest, _ entry: QuarantineEntry, to path: String) throws -> Bool {
        guard let location = entry.record?.location else { return false }
        let copy = try? files.read(
            0..<location.length, of: try files.open(quarantine.recordFile(digest), .read))
        for case let record? in [copy, try blobReader.packFiles.bytesIfThere(location)] {
            guard let found = PackRecord.decode(record), found.digest == digest else { continue }
            try quarantine.write(found.bytes, to: path)
            return true
        }
        return false
    }

    private func rebuild(_ digest: Digest, _ entry: QuarantineEntry, to path: String) throws -> Bool {
        guard let location = entry.recipe?.location,
            let record = try blobReader.packFiles.bytesIfThere(location),
            let (_, bytes) = PackRecord.decode(record), let recipe = try? Recipe(decoding: bytes),
            recipe.blob == digest
        else { return false }
        var rows: [Int64: ChunkRow] = [:]
        for chunk in entry.chunks {
            guard let id = Hex.decode(chunk.id).flatMap({ ChunkID($0) }), let record = chunk.record.location
            else { return false }
            rows[chunk.number] = ChunkRow(number: chunk.number, id: id, refs: 0, record: record)
        }
        let chunks = try StoredChunks(of: recipe, chunkReader) { rows }
        let reader = try PackRecipeReader(recipe, chunks: chunks, chunkReader)
        try Quarantine.makeDirectory(in: environment.layout, files)
        let file = try files.open(path, .create)
        try files.truncate(file, to: 0)
        for offset in stride(from: 0, to: reader.size, by: 1 << 20) {
            if throttle.isStopped { return false }
            try files.write(
                try reader.readHere(offset..<min(offset + 1 << 20, reader.size)), to: file, at: offset)
        }
        return true
    }

    /// Copies the missing originals out of pack contents that the index did not list, and deletes the file.
    private func extractOriginals(_ path: String) throws {
        let file = try files.open(path, .read)
        try PackScan(pack: 0, file: file, size: try files.size(of: file), files: files).walk { found in
            let (digest, start) = (found.header.digest, found.location.offset)
            guard environment.originals.isOriginal(digest),
                try index.readers.readHere({ try $0.blob(digest) }) == nil,
                let record = PackRecord.decode(
                    try files.read(start..<start + found.location.length, of: file))
            else { return }
            try quarantine.write(record.bytes, to: quarantine.file(digest))
        }
        try files.unlink(path)
    }
}
