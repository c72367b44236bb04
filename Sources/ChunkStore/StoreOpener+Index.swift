import Support

/// The index after it was opened and marked as in use.
struct OpenedIndex {
    let connection: SQLiteConnection
    /// Whether the store was closed cleanly.
    let wasClean: Bool
    /// Whether the catalog is up to date with the index.
    let isCopied: Bool
    /// The reason why the index's log is kept in memory, or nil if it is on disk.
    var refusal: StoreError?
}

extension StoreOpener {
    /// Opens the index. If the disk rejects the write that marks it as in use, the log is kept in memory.
    func openIndex(_ databases: DatabaseFiles) throws -> OpenedIndex {
        // Keep the log until the index records a clean close.
        databases.keepLog(of: layout.index)
        do { return try claimIndex(databases) } catch let refusal as StoreError where refusal.isRefusedWrite {
            guard try files.size(at: layout.index) ?? 0 > 0 else { throw refusal }
            if refusal == .noSpace {
                // Deleting needs no space, and derived data can be recomputed, so it goes first.
                for suffix in ["", "-wal"] { try? files.unlink(layout.derived + suffix) }
                if let opened = try? claimIndex(databases) { return opened }
                try watch.check()
            }
            let reason = cause(of: refusal)
            var opened = try openDetached(databases, because: reason)
            opened.refusal = reason
            return opened
        }
    }

    /// Opens the index with its log in memory. A suspect index that cannot be rebuilt on this disk is opened
    /// read-only.
    private func openDetached(
        _ databases: DatabaseFiles, because refusal: StoreError
    ) throws -> OpenedIndex {
        try databases.detach(layout.index)
        do { return try claimIndex(databases) } catch let error as StoreError where error.isRefusedWrite {
            guard databases.isDetached(layout.index), let index = readableIndex(databases) else {
                throw refusal
            }
            logger.critical(
                "failed to write a new index; the store is read-only and uses the old index until writes succeed"
            )
            databases.markSuspect(layout.index, because: refusal)
            return OpenedIndex(connection: index, wasClean: false, isCopied: false)
        }
    }

    /// Opens the existing index even if it is incomplete. Returns nil if nothing can be served from it.
    private func readableIndex(_ databases: DatabaseFiles) -> SQLiteConnection? {
        guard let index = try? SQLiteConnection(path: layout.index, writable: true, files: databases),
            let version = try? index.schemaVersion(), version > 0, (try? prepare(index)) != nil,
            (try? index.storedBytes()) != nil
        else { return nil }
        return index
    }

    /// Returns the operating system's error if there is one, since it is more specific than SQLite's.
    private func cause(of refusal: StoreError) -> StoreError {
        do throws(FileError) {
            _ = try files.open(layout.index, .readWrite)
            return refusal
        } catch { return StoreError(error) }
    }

    /// Opens the index and marks it as in use. From then on, a crash requires cleanup at the next start.
    private func claimIndex(_ databases: DatabaseFiles) throws -> OpenedIndex {
        let (index, isCopied) = try wholeIndex(databases)
        let wasClean = try index.leftState() == .closed
        try index.transaction {
            if try index.mark() == nil {
                try index.setMark(IndexGeneration(store: .random(in: 1...Int64.max), commits: 0))
            }
            try index.setLeftState(.open)
        }
        return OpenedIndex(connection: index, wasClean: wasClean, isCopied: isCopied)
    }

    /// Opens and migrates the index. Rebuilds it first if it is missing, corrupt or older than the stored
    /// content.
    private func wholeIndex(_ databases: DatabaseFiles) throws -> (SQLiteConnection, isCopied: Bool) {
        // Reading the catalog must not need disk space, or an outdated index would go undetected on a full
        // disk.
        try? databases.detach(layout.catalog)
        defer { databases.setAside(layout.catalog) }
        let rebuild = IndexRebuild(
            layout: layout, databases: databases, clock: clock, logger: logger, watch: watch)
        try rebuild.undo()
        let reason: String
        do {
            let (opened, rebuildReason) = try usableIndex(databases)
            if let opened { return opened }
            reason = rebuildReason
        } catch let error as StoreError {
            // Code 1 is SQLITE_ERROR: the database does not have the index's tables.
            guard case .database(let code, _, _) = error, error.isDamagedDatabase || code == 1 else {
                throw error
            }
            reason = "\(error)"
        }
        try rebuild.run(because: reason)
        return (try connect(databases), false)
    }

    /// Opens the index, or returns the reason why it is suspect.
    private func usableIndex(
        _ databases: DatabaseFiles
    ) throws -> (opened: (SQLiteConnection, isCopied: Bool)?, rebuildReason: String) {
        let isUsed =
            try !files.list(layout.packs).isEmpty || !files.list(layout.blobs).isEmpty
            || files.size(at: layout.catalog) != nil
        let isThere = try files.size(at: layout.index) ?? 0 > 0
        if isUsed && !isThere { return (nil, "the index file is missing or empty") }
        let isLogThere = try hasLog()
        let index = try SQLiteConnection(path: layout.index, writable: true, files: databases)
        let version = try index.schemaVersion()
        if isUsed && version == 0 { return (nil, "the index has no tables") }
        let copied = try? Catalog(reading: layout.catalog, in: databases)?.mark()
        // Check before any write: a log created now would be mistaken for the lost one at the next start.
        if isUsed, version <= Schema.current, let loss = try findLoss(index, isLogThere, copied) {
            return (nil, loss)
        }
        try prepare(index)
        let mark = try index.mark()
        return ((index, copied != nil && copied == mark), "")
    }

    /// Returns evidence that the index of a non-empty store is missing commits, or nil if there is none.
    private func findLoss(
        _ index: SQLiteConnection, _ isLogThere: Bool, _ copied: IndexGeneration?
    ) throws -> String? {
        // A clean close checkpoints the log into the index. Otherwise, a missing log means lost commits.
        if try !isLogThere && index.leftState() == .open { return "the write-ahead log is missing" }
        let mark = try index.mark()
        guard let copied, mark?.store != copied.store || mark?.commits ?? 0 < copied.commits else {
            return nil
        }
        return "the index is older than the stored content or belongs to another store"
    }

    /// Whether the index has a write-ahead log with a header
    /// (https://www.sqlite.org/fileformat2.html#walformat).
    private func hasLog() throws -> Bool {
        guard try files.size(at: layout.index + "-wal") ?? 0 > 0 else { return false }
        let magic = try files.read(0..<4, of: try files.open(layout.index + "-wal", .read))
        return magic.starts(with: [0x37, 0x7f, 0x06])
    }

    private func connect(_ databases: DatabaseFiles) throws -> SQLiteConnection {
        let index = try SQLiteConnection(path: layout.index, writable: true, files: databases)
        try prepare(index)
        return index
    }

    private func prepare(_ index: SQLiteConnection) throws {
        index.setWatch(watch)
        watch.begin("upgrading the store index")
        try index.prepareForWriting()
        try Schema.migrate(index)
    }
}
