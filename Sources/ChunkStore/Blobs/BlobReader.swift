import Support
import Synchronization

/// Finds and opens stored blobs, and tracks which of their files are open.
final class BlobReader: Sendable {
    private let environment: StoreEnvironment
    private let cache: HotCache
    let packFiles: PackFiles
    let recipes = RecipeHook()
    let openBlobs = OpenBlobs()
    private let weakSources = Mutex<[WeakSource]>([])

    private struct WeakSource: Sendable {
        weak let source: BackgroundBlobSource?
    }

    init(environment: StoreEnvironment, cache: HotCache, packFiles: PackFiles) {
        self.environment = environment
        self.cache = cache
        self.packFiles = packFiles
    }

    /// The result of looking up an object.
    enum Lookup: Sendable {
        case cached(CachedObject)
        /// A file that must still be verified against its digest.
        case unproven(BlobRow, OpenFile)
        /// A deduplicated blob that must still be verified, because the index was rebuilt at the time
        /// `rebuilt`.
        case unprovenRecipe(BlobRow, any RecipeReader, rebuilt: Int64)
        case absent
        /// The blob moved between the index lookup and the disk read; the caller retries.
        case moved
        case damaged(String)
    }

    /// Finds and opens an object. Blocks.
    func load(_ digest: Digest, with connection: SQLiteConnection) throws -> Lookup {
        guard let row = try connection.blob(digest) else { return .absent }
        switch row.location {
        case .file: return try loadFile(row, with: connection)
        case .record: return try loadRecord(row, with: connection)
        case .recipe: return try loadRecipe(row, with: connection)
        }
    }

    private func loadRecipe(_ row: BlobRow, with connection: SQLiteConnection) throws -> Lookup {
        // The opener is removed when the store closes, which does not indicate corruption.
        guard let opener = recipes.opener else { throw StoreError.closed }
        var what = "the chunk list needed to rebuild the deduplicated blob cannot be read"
        do {
            if let reader = try opener.open(row, with: connection) {
                if let rebuilt = try connection.rebuilt() {
                    return .unprovenRecipe(row, reader, rebuilt: rebuilt)
                }
                return .cached(
                    .bytes(StoredObject(digest: row.digest, size: row.size, body: .recipe(reader))))
            }
        } catch StoreError.damaged(_, let reason) {
            what = reason
        }
        // A blob that was removed or rehydrated in the meantime is not corrupt.
        return try connection.blob(row.digest) == row ? .damaged(what) : .moved
    }

    private func loadFile(_ row: BlobRow, with connection: SQLiteConnection) throws -> Lookup {
        guard let file = try openIfThere(environment.layout.blob(row.digest)) else {
            return try connection.blob(row.digest) == row ? .damaged("the file is missing") : .moved
        }
        let size = try environment.files.size(of: file)
        guard size == row.size else {
            return .damaged("the file has \(size) bytes instead of \(row.size)")
        }
        openBlobs.note(row.digest, file)
        let object = StoredObject(digest: row.digest, size: size, body: .file(file))
        return cache.verifiedRecently(object, file).map { .cached(.file($0)) } ?? .unproven(row, file)
    }

    private func openIfThere(_ path: String) throws(StoreError) -> OpenFile? {
        do {
            return try environment.files.open(path, .read)
        } catch {
            if error.isNotFound { return nil }
            throw StoreError(error)
        }
    }

    private func loadRecord(_ row: BlobRow, with connection: SQLiteConnection) throws -> Lookup {
        guard let id = row.record, let location = try connection.record(id) else { return .moved }
        let record = try packFiles.bytesIfThere(location)
        if let record, let found = PackRecord.decode(record), found.digest == row.digest {
            let body = StoredObject.Body.bytes(found.bytes)
            return .cached(
                .bytes(StoredObject(digest: row.digest, size: Int64(found.bytes.count), body: body)))
        }
        // Compaction may have deleted the pack in the meantime. Pack numbers are never reused.
        guard try connection.record(id) == location else { return .moved }
        return .damaged(
            record == nil
                ? "pack \(location.pack) is missing"
                : "the blob's data in pack file \(location.pack) failed verification")
    }

    /// Opens a whole file for background work. Returns nil if the file is missing. Blocks.
    func source(of row: BlobRow) throws -> BackgroundBlobSource? {
        let source = BackgroundBlobSource(row)
        weakSources.withLock { sources in
            sources.removeAll { $0.source == nil }
            sources.append(WeakSource(source: source))
        }
        let isOpen = try source.open {
            try openIfThere(environment.layout.blob(row.digest)).map {
                FileBlobSource(digest: row.digest, size: row.size, file: $0, files: environment.files)
            }
        }
        // An eviction during the opening had nothing to close, but has deleted the file.
        let size = try storing { () throws(FileError) in
            try environment.files.size(at: environment.layout.blob(row.digest))
        }
        return isOpen && size != nil ? source : nil
    }

    /// Returns the sources through which background work is reading a blob.
    func backgroundSources(of digest: Digest) -> [BackgroundBlobSource] {
        weakSources.withLock { $0.compactMap(\.source) }.filter { $0.digest == digest }
    }

    /// Whether anything other than the memory cache and background work has the blob's file open.
    func isInUse(_ digest: Digest) -> Bool {
        cache.releaseFile(digest)
        return openBlobs.isOpen(digest)
    }
}
