import Logging
import Support

/// Rebuilds the index (Sources/ChunkStore/store-format.md). Content comes from `blobs/` and `packs/`; names, pins and chunk
/// numbers come from the catalog and the readable part of the old index. Blocks.
///
/// The old index stays in place until the new one is complete, so after a crash the rebuild starts over.
struct IndexRebuild: Sendable {
    let layout: StoreLayout
    let databases: DatabaseFiles
    let clock: StoreClock
    let logger: Logger
    let watch: StartupMonitor

    private var files: any FileSystem { databases.files }

    func run(because reason: String) throws {
        try make(because: reason)
        try replaceOldIndex { _ in }
    }

    /// Builds the new index next to the old one.
    func make(because reason: String) throws {
        logger.critical("rebuilding the store index from the stored content: \(reason)")
        watch.begin("rebuilding the store index")
        try AuxiliaryDatabase.discard(layout.newIndex, in: databases)
        try checkRoom()
        // Otherwise, after a crash, `undo` would restore an earlier corrupt index in place of the missing
        // one.
        if try !exists(layout.index) { try discardDamaged() }
        do {
            try build()
            try storing { () throws(FileError) in
                try files.synchronize(try files.open(layout.newIndex, .readWrite))
            }
        } catch {
            // The incomplete index may have used the last free space.
            try? AuxiliaryDatabase.discard(layout.newIndex, in: databases)
            throw error
        }
    }

    /// Fails early, before all content is read, if the disk has less free space than a quarter of the old
    /// index.
    private func checkRoom() throws {
        let (old, free) = try storing { () throws(FileError) in
            (try files.size(at: layout.index) ?? 0, try files.freeSpace(at: layout.root))
        }
        if free < old / 4 { throw StoreError.noSpace }
    }

    private func build() throws {
        let index = try SQLiteConnection(path: layout.newIndex, writable: true, files: databases)
        index.setWatch(watch)
        // No journal is needed, because the new index is used only once it is complete.
        try index.run("PRAGMA journal_mode = OFF")
        try index.run("PRAGMA synchronous = OFF")
        try index.run("PRAGMA cache_size = -32768")
        try Schema.migrate(index)
        try index.run("BEGIN")
        let names = RecoveredMetadata(
            index, old: try? SQLiteConnection(path: layout.index, writable: false, files: databases),
            catalog: Catalog(reading: layout.catalog, in: databases), now: clock.milliseconds(), watch: watch)
        try names.addChunkNumbers()
        try ContentRecovery(
            index: index, layout: layout, files: files, now: clock.milliseconds(), watch: watch
        ).add()
        try names.addNames()
        try index.setLeftState(.unopened)
        try index.run("COMMIT")
        let (objects, named) = (try index.totals("blobs").count, try index.totals("refs").count)
        // Switch to WAL now, because the disk may reject the write once the index is in place.
        try index.run("PRAGMA journal_mode = WAL")
        logger.notice("index rebuild complete", metadata: ["objects": "\(objects)", "names": "\(named)"])
    }

    /// Replaces the old index with the new one. Each step is durable before the next, so after a crash `undo`
    /// finds the old index with its log, and the new index never picks up that log as its own.
    /// - Parameter isReplaced: called with true before the old index is renamed, and with false if it is
    ///   restored.
    func replaceOldIndex(_ isReplaced: (Bool) -> Void) throws {
        try discardDamaged()
        isReplaced(true)
        do {
            for suffix in ["", "-wal"] where try exists(layout.index + suffix) {
                try rename(layout.index + suffix, to: layout.damagedIndex + suffix)
            }
            try storing { () throws(FileError) in try files.rename(layout.newIndex, to: layout.index) }
        } catch {
            if (try? undo()) != nil { isReplaced(false) }
            throw error
        }
        databases.setAside(layout.index)
        try synchronizeNames()
    }

    /// Rolls back an incomplete replacement: restores the old index and deletes the new one.
    func undo() throws {
        guard try exists(layout.newIndex) else { return }
        if try !exists(layout.index) && exists(layout.damagedIndex) {
            // Restore the log first, or the index would appear to have lost it.
            for suffix in ["-wal", ""] where try exists(layout.damagedIndex + suffix) {
                try rename(layout.damagedIndex + suffix, to: layout.index + suffix)
            }
        }
        // If this fails, the next rebuild deletes the file.
        try? AuxiliaryDatabase.discard(layout.newIndex, in: databases)
    }

    private func discardDamaged() throws {
        try AuxiliaryDatabase.discard(layout.damagedIndex, in: databases)
        try synchronizeNames()
    }

    private func exists(_ path: String) throws -> Bool {
        try storing { () throws(FileError) in try files.size(at: path) != nil }
    }

    private func rename(_ source: String, to destination: String) throws {
        try storing { () throws(FileError) in try files.rename(source, to: destination) }
        try synchronizeNames()
    }

    private func synchronizeNames() throws {
        try storing { () throws(FileError) in try files.synchronizeDirectory(layout.root) }
    }
}
