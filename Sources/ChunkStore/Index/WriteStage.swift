import Support

/// The state that a group of operations shares on the index writer's thread. Every operation prepares its
/// files, the files are synced, all rows are changed in one transaction, and finally unneeded files are
/// unlinked.
package final class WriteStage {
    package private(set) var connection: SQLiteConnection
    package let files: any FileSystem
    package let layout: StoreLayout
    package let clock: StoreClock
    private let space: SpaceAccount
    let packFiles: PackFiles
    private var packs: PackWriter
    private var knownFanOuts: Set<String> = []
    private var directories: Set<String> = []
    private var moved: [(digest: Digest, size: Int64)] = []
    /// Blob files to unlink after a successful commit, unless the index then refers to them.
    private var suspects: [(digest: Digest, size: Int64)] = []
    private var droppedPacks: [PackRow] = []
    private var unlinks: [(path: String, size: Int64)] = []
    private var freed: Int64 = 0
    /// Directories with unlinks that a power failure may undo.
    private var unsyncedUnlinks: Set<String> = []

    init(
        connection: SQLiteConnection, files: any FileSystem, layout: StoreLayout, clock: StoreClock,
        space: SpaceAccount, packFiles: PackFiles, packs: PackWriter
    ) {
        self.connection = connection
        self.files = files
        self.layout = layout
        self.clock = clock
        self.space = space
        self.packFiles = packFiles
        self.packs = packs
    }

    package var now: Int64 { clock.milliseconds() }

    // MARK: While preparing

    /// Appends a record (`PackRecord.encode`) to the open pack.
    package func append(_ record: [UInt8]) throws -> RecordLocation {
        try packs.append(record)
    }

    /// Seals the open pack so that it can be compacted.
    package func sealPack() throws { try packs.seal() }

    /// Removes empty blob directories, since each uses an inode.
    func removeEmptyDirectories() {
        for algorithm in DigestAlgorithm.allCases {
            let parent = layout.blobs(of: algorithm)
            for name in (try? files.list(parent)) ?? [] {
                let directory = parent + "/" + name
                guard (try? files.removeDirectory(directory)) != nil else { continue }
                knownFanOuts.remove(directory)
                if unsyncedUnlinks.remove(directory) != nil { unsyncedUnlinks.insert(parent) }
            }
        }
    }

    /// Renames a synced file to its blob's path.
    package func moveIntoPlace(_ path: String, as digest: Digest, size: Int64) throws {
        try moveIntoPlace(path, as: digest, size: size, isDisposable: true)
    }

    /// - Parameter isDisposable: whether the file is deleted if the operation fails.
    func moveIntoPlace(_ path: String, as digest: Digest, size: Int64, isDisposable: Bool) throws {
        let fanOut = layout.fanOut(of: digest)
        if !knownFanOuts.contains(fanOut) {
            try files.makeDirectory(layout.blobs(of: digest.algorithm))
            try files.makeDirectory(fanOut)
            directories.formUnion([layout.blobs, layout.blobs(of: digest.algorithm)])
        }
        try files.rename(path, to: layout.blob(digest))
        directories.insert(fanOut)
        if isDisposable { moved.append((digest, size)) }
    }

    /// Replaces the index.
    /// - Parameter make: builds the new index, and reports through its callback whether the old file has been
    ///   renamed away.
    func replaceIndex(_ make: (_ isReplaced: (Bool) -> Void) throws -> SQLiteConnection) throws {
        // The new index treats all packs as sealed.
        try packs.seal()
        let before = try? connection.storedBytes()
        var isReplaced = false
        do { connection = try make { isReplaced = $0 } } catch {
            // Prevent writes to an index that the next start will not find.
            if isReplaced { try? connection.run("PRAGMA query_only = 1") }
            throw error
        }
        if let before, let after = try? connection.storedBytes() { space.add(after - before) }
    }

    // MARK: While applying

    /// Schedules the blob's file for deletion after the transaction is synced.
    package func dropFile(of digest: Digest, size: Int64) {
        suspects.append((digest, size))
    }

    /// Deletes the pack's row and schedules its file for deletion after the transaction is synced.
    package func dropPack(_ pack: PackRow) throws {
        try connection.deletePack(pack.id)
        droppedPacks.append(pack)
    }

    /// Schedules a partial's file for deletion after the commit, releasing `size` bytes in the space account.
    func unlinkAfterCommit(_ path: String, size: Int64) {
        unlinks.append((path, size))
    }

    /// Releases `bytes` in the space account at commit, in addition to those of unlinked files.
    func spaceFreed(_ bytes: Int64) {
        freed += bytes
    }

    /// A savepoint in the scheduled post-commit work, for rolling back a failed operation.
    struct Mark {
        fileprivate let suspects, droppedPacks, unlinks: Int
        fileprivate let freed: Int64
    }

    func mark() -> Mark {
        Mark(suspects: suspects.count, droppedPacks: droppedPacks.count, unlinks: unlinks.count, freed: freed)
    }

    func rewind(to mark: Mark) {
        suspects.removeLast(suspects.count - mark.suspects)
        droppedPacks.removeLast(droppedPacks.count - mark.droppedPacks)
        unlinks.removeLast(unlinks.count - mark.unlinks)
        freed = mark.freed
    }

    // MARK: The group's steps, called by the index writer

    func synchronize() throws(StoreError) {
        try storing { () throws(FileError) in
            try packs.flush()
            for directory in directories.sorted() { try files.synchronizeDirectory(directory) }
        }
        for (digest, _) in moved { knownFanOuts.insert(layout.fanOut(of: digest)) }
    }

    func recordPacks() throws(StoreError) {
        for pack in packs.changed {
            let old = try connection.first("SELECT length FROM packs WHERE id = ?", .integer(pack.id)) {
                $0.integer(0)
            }
            try connection.setPack(pack.id, length: pack.length, sealed: pack.sealed)
            space.add(pack.length - (old ?? 0))
        }
    }

    /// Ends the group. Files that a failed operation moved into place are also checked for deletion.
    func finish(committed: Bool, anyFailed: Bool) {
        packs.finish(committed: committed)
        directories.removeAll()
        if anyFailed || !committed { suspects += moved }
        moved.removeAll()
        guard committed else {
            droppedPacks.removeAll()
            unlinks.removeAll()
            freed = 0
            return
        }
        for (digest, size) in suspects { unlinkUnlessWanted(digest, size: size) }
        suspects.removeAll()
        for pack in droppedPacks {
            packFiles.forget(pack.id)
            if unlink(layout.pack(pack.id), in: layout.packs) { space.add(-pack.length) }
        }
        droppedPacks.removeAll()
        for (path, size) in unlinks where unlink(path, in: layout.ingest) { space.add(-size) }
        unlinks.removeAll()
        space.add(-freed)
        freed = 0
    }

    /// Unlinks the blob's file unless the index lists the blob as a whole file.
    package func unlinkUnlessWanted(_ digest: Digest, size: Int64) {
        let row: BlobRow?
        // Never delete a file because the index is unreadable.
        do { row = try connection.blob(digest) } catch { return }
        if row?.location == .file { return }
        if unlink(layout.blob(digest), in: layout.fanOut(of: digest)) { space.add(-size) }
    }

    private func unlink(_ path: String, in directory: String) -> Bool {
        unsyncedUnlinks.insert(directory)
        // A file that cannot be unlinked now is an orphan that the next sweep finds.
        return (try? files.unlink(path)) != nil
    }

    /// Syncs the unlinks, so that the index can be marked as cleanly closed.
    func synchronizeUnlinks() throws(StoreError) {
        try storing { () throws(FileError) in
            for directory in unsyncedUnlinks.sorted() { try files.synchronizeDirectory(directory) }
        }
        unsyncedUnlinks.removeAll()
    }
}
