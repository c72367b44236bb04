import Support

/// Stores small objects and removes blobs, and keeps the memory cache, the space account and event observers
/// in step with each commit.
final class BlobWriter: Sendable {
    let environment: StoreEnvironment
    let index: StoreIndex
    let cache: HotCache
    let events: EventHub
    let space: SpaceAccount
    let health: DiskHealth
    private let pendingWrites = PendingWrites()

    init(
        environment: StoreEnvironment, index: StoreIndex, cache: HotCache, events: EventHub,
        space: SpaceAccount, health: DiskHealth
    ) {
        self.environment = environment
        self.index = index
        self.cache = cache
        self.events = events
        self.space = space
        self.health = health
    }

    /// Removes a corrupt or missing blob, or quarantines it if it is an original, and notifies event observers.
    func dropDamaged(_ digest: Digest, _ what: String) async throws {
        // If the index is suspect, the blob may be intact at another location.
        if index.suspectReason != nil { return }
        await tell(digest, isDamaged: what)
        // If a crash undoes this removal, the corruption is detected again.
        try await remove(digest, because: what, frees: true)
    }

    func tell(_ digest: Digest, isDamaged what: String) async {
        let names = try? await index.readers.read { connection -> [ReferenceName] in
            guard let row = try connection.blob(digest) else { return [] }
            return try connection.references(ofBlob: row.id).map(\.name)
        }
        events.send(.damaged(digest, what: what, names: names ?? []))
    }

    /// Implements `ChunkStore.remove`.
    /// - Parameter frees: see `IndexWriter.perform`.
    @discardableResult
    func remove(_ digest: Digest, because reason: String, frees: Bool = false) async throws -> Bool {
        return try await index.writer.transaction(frees: frees) {
            stage -> (size: Int64, names: [ReferenceName], isQuarantined: Bool)? in
            guard let row = try stage.connection.blob(digest) else { return nil }
            let names = try stage.connection.references(ofBlob: row.id).map(\.name)
            let isOriginal = try stage.connection.isOriginal(row, self.environment)
            if isOriginal {
                try self.quarantine(row, because: reason, in: stage)
            } else if row.location == .file {
                stage.dropFile(of: digest, size: row.size)
            }
            try stage.connection.deleteBlob(id: row.id)
            return (row.size, names, isOriginal)
        } visible: { removed in
            guard let removed else { return }
            self.cache.removed(digest, removed.names)
            self.events.unnamed(removed.names)
            self.events.send(.removed(digest, size: removed.size, because: reason))
            if removed.isQuarantined { self.reportQuarantined(digest) }
        } != nil
    }

    /// Stores a small object durably.
    func putRecord(
        _ bytes: [UInt8], digest: Digest, references: [Reference]
    ) async throws -> StoredObject {
        try await health.noting(Int64(bytes.count)) {
            let put = try await preparePut(bytes, digest: digest, references: references)
            do { return try await perform(put) } catch StoreError.noSpace {
                guard await space.makeSpace(to: Int64(put.record.count)) else { throw StoreError.noSpace }
                return try await perform(put)
            }
        }
    }

    private func perform(_ put: SmallPut) async throws -> StoredObject {
        _ = try await index.writer.perform(
            cost: put.record.count, prepare: { try put.prepare($0) }, apply: { try put.apply($0, $1) },
            visible: { put.visible($0) })
        return put.object
    }

    /// Queues a small object for a later commit. The object is visible when this returns.
    func putRecordLater(_ bytes: [UInt8], digest: Digest, references: [Reference]) async throws {
        let put: SmallPut
        do { put = try await preparePut(bytes, digest: digest, references: references) } catch {
            health.refused(error, size: Int64(bytes.count))
            throw error
        }
        guard pendingWrites.tryReserve(put.record.count) else {
            _ = try await perform(put)
            return
        }
        cache.promise(put.object, references)
        submitLater(put)
    }

    /// A commit syncs two files and logs about ten pages, however little it holds. A steady stream of small objects
    /// that nobody waits for therefore causes at most one commit in this time.
    private static let commitSpacing = Duration.milliseconds(500)

    private func submitLater(_ put: SmallPut) {
        index.writer.enqueue(
            cost: put.record.count, delay: environment.configuration.groupCommitDelay,
            spacing: Self.commitSpacing,
            prepare: { try put.prepare($0) }, apply: { try put.apply($0, $1) },
            visible: { put.visible($0) }, finish: { self.finishPut(put, $0) })
    }

    private func finishPut(_ put: SmallPut, _ result: Result<RecordLocation?, any Error>) {
        var failure: (any Error)?
        if case .failure(let error) = result { failure = error }
        if failure is IndexWriter.StartOver { return submitLater(put) }
        pendingWrites.release(put.record.count)
        cache.endPendingWrite(put.object.digest, put.references.map(\.name))
        if let failure {
            health.refused(failure, size: put.object.size)
            environment.logger.log(
                level: .ofUnstored(failure), "failed to store a small object",
                metadata: ["reason": "\(failure)"])
        } else {
            health.took(put.object.size)
        }
    }

    private func preparePut(
        _ bytes: [UInt8], digest: Digest, references: [Reference]
    ) async throws -> SmallPut {
        // Encoding an object this small takes less time than switching threads.
        let record =
            bytes.count <= StoredObject.inMemoryLimit
            ? PackRecord.encode(bytes, digest: digest)
            : try await environment.pool.run { PackRecord.encode(bytes, digest: digest) }
        // Only checks that there is space. The pack's growth is counted at commit.
        try await space.reserve(Int64(record.count))
        space.add(-Int64(record.count))
        return SmallPut(
            object: StoredObject(digest: digest, size: Int64(bytes.count), body: .bytes(bytes)),
            record: record, references: references, cache: cache, events: events)
    }

    /// Commits the writes made without sync, so that a listing includes them. Writes that the disk rejects
    /// stay uncommitted.
    func commitPendingWrites() async {
        if pendingWrites.isPending { try? await index.writer.transaction { _ in } }
    }
}

/// A pending write of one small object to a pack.
struct SmallPut: Sendable {
    let object: StoredObject
    let record: [UInt8]
    let references: [Reference]
    let cache: HotCache
    let events: EventHub

    /// - Returns: the location of the appended record, or nil if the object is already stored.
    func prepare(_ stage: WriteStage) throws -> RecordLocation? {
        if try stage.connection.blob(object.digest) != nil { return nil }
        return try stage.append(record)
    }

    /// - Returns: the location of the object's record, or nil if the object is not stored as a record.
    func apply(_ stage: WriteStage, _ location: RecordLocation?) throws -> RecordLocation? {
        let row = try stage.connection.blob(object.digest)
        let blob: Int64
        var location = location
        if let row {
            blob = row.id
            location = try row.record.flatMap { try stage.connection.record($0) }
        } else if let location {
            blob = try stage.connection.insertBlob(
                object.digest, size: object.size, location: .record,
                record: try stage.connection.insertRecord(location), now: stage.now)
        } else {
            throw IndexWriter.StartOver()
        }
        for reference in references {
            try stage.connection.setReference(reference, blob: blob, now: stage.now)
        }
        return location
    }

    func visible(_ location: RecordLocation?) {
        cache.committed(object, references, at: location)
        events.named(references)
    }
}
