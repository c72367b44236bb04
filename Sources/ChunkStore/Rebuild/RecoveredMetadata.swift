import Support

/// Recovers names, pins and chunk numbers from the catalog and the old index. Either may be corrupt, so read
/// errors are expected and ignored.
struct RecoveredMetadata {
    /// A database with a table `refs`.
    private struct Source {
        let connection: SQLiteConnection
        /// Selects the columns that `SQLiteConnection.readReference` expects.
        let select: String
        /// Selects the digests of the blobs that are never chunked.
        let wholeBlobs: String
    }
    private static let step = 1000

    private let index: SQLiteConnection
    /// The packs in the index's directory.
    private let packs: PackFiles
    private let now: Int64
    private let watch: StartupMonitor
    private let catalog: Source?
    /// Nil if the old index is no newer than the catalog and so could only add corruption.
    private let old: Source?
    private let mark: IndexGeneration

    /// - Parameter index: the new index.
    init(
        _ index: SQLiteConnection, old: SQLiteConnection?, catalog: Catalog?, now: Int64,
        watch: StartupMonitor
    ) {
        self.index = index
        packs = PackFiles(
            files: index.files.files, layout: StoreLayout(root: index.files.parent(of: index.path)),
            openFiles: 16)
        self.now = now
        self.watch = watch
        self.catalog = catalog.map { catalog in
            Source(
                connection: catalog.connection, select: Catalog.select,
                wholeBlobs: "SELECT digest FROM whole")
        }
        let (copied, known) = (try? catalog?.mark(), try? old?.mark())
        // The catalog contains everything up to its recorded generation. Another store's index is ignored.
        let isNewer =
            if let copied, let known {
                known.store == copied.store && known.commits > copied.commits
            } else {
                true
            }
        self.old = (isNewer ? old : nil).map { old in
            Source(
                connection: old, select: SQLiteConnection.selectReferences,
                wholeBlobs: "SELECT digest FROM blobs WHERE whole = 1")
        }
        mark = IndexGeneration(
            store: copied?.store ?? known?.store ?? .random(in: 1...Int64.max),
            commits: max(copied?.commits ?? 0, known?.commits ?? 0) + 1)
    }

    /// Restores the chunk numbers that recipes on disk use. The catalog takes precedence, because a flipped
    /// bit in the old index would put wrong bytes into a blob. Only later numbers come from the old index. The
    /// chunk maps of hosted blobs fill the gaps.
    func addChunkNumbers() throws {
        let copied = try catalog.map { try addChunkNumbers(of: $0.connection, after: 0, through: .max) } ?? 0
        let maps = ChunkMaps(
            layout: StoreLayout(root: index.files.parent(of: index.path)), files: index.files.files)
        for digest in (try? maps.digests()) ?? [] {
            try watch.check()
            for chunk in maps.read(digest) { try add(chunk) }
        }
        guard let old = old?.connection else { return }
        _ = try addChunkNumbers(of: old, after: copied, through: (try? old.lastGivenChunk()) ?? .max)
    }

    /// - Returns: the last number that could be read.
    private func addChunkNumbers(
        of source: SQLiteConnection, after start: Int64, through end: Int64
    ) throws -> Int64 {
        var last = start
        while let chunks = try? source.chunkNumbers(after: last, limit: Self.step),
            let next = chunks.last?.number, next > last
        {
            try watch.check()
            for chunk in chunks where chunk.number <= end { try add(chunk) }
            last = next
        }
        return last
    }

    /// If a chunk has had two numbers, recipes use the later one.
    private func add(_ chunk: (number: Int64, id: ChunkID)) throws {
        try index.run(
            "UPDATE OR IGNORE chunks SET number = max(number, ?) WHERE id = ?", .integer(chunk.number),
            .blob(chunk.id.bytes))
        if index.changedRows > 0 { return }
        try index.run(
            "INSERT OR IGNORE INTO chunks(number, id, record) VALUES (?, ?, 0)", .integer(chunk.number),
            .blob(chunk.id.bytes))
    }

    /// Restores the references to the recovered content, and the pins. The newer source takes precedence, and
    /// the other one fills its gaps.
    func addNames() throws {
        for source in [old, catalog].compactMap(\.self) {
            try forEachReference(of: source) { try add($0) }
            for pattern in (try? source.connection.pins()) ?? [] {
                try index.run(
                    "INSERT OR IGNORE INTO pins(pattern, made) VALUES (?, ?)", .text(pattern), .integer(now))
            }
            let whole = try? source.connection.all(source.wholeBlobs) { row throws(StoreError) in
                try row.digest(0)
            }
            for digest in whole ?? [] {
                if let blob = try index.blob(digest) { try index.keepWhole(blob: blob.id) }
            }
        }
        try index.setMark(mark)
    }

    /// Adds a reference, using the blob's actual size. The blob is verified against its digest when it is
    /// read.
    private func add(_ reference: Reference) throws {
        try watch.check()
        guard try index.reference(reference.name) == nil,
            let blob = try index.blob(reference.digest)?.id ?? addChunk(as: reference.digest)
        else { return }
        try index.setReference(reference, blob: blob, now: now)
    }

    /// Adds a small object that has the same bytes as a chunk, so that the scan took its record for the
    /// chunk's.
    /// - Returns: the object's row, or nil if there is no such chunk.
    private func addChunk(as digest: Digest) throws -> Int64? {
        guard let id = ChunkID(digest.bytes), let location = try index.chunk(id)?.record,
            let record = try packs.bytesIfThere(location), let (_, bytes) = PackRecord.decode(record)
        else { return nil }
        return try index.insertBlob(
            digest, size: Int64(bytes.count), location: .record, record: try index.insertRecord(location),
            now: now)
    }

    /// Visits every readable reference.
    private func forEachReference(of source: Source, _ visit: (Reference) throws -> Void) throws {
        let (connection, query) = (source.connection, source.select + " WHERE refs.name = ?")
        try ReferenceSalvage(connection: connection).run { name in
            // The name may be readable while its blob's row is not.
            let reference = try? connection.first(query, .rawText(name), read: connection.readReference)
            if let reference { try visit(reference) }
        }
    }
}
