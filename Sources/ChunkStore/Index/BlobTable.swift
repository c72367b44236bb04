import Support

/// Where a blob's bytes are stored.
package enum BlobLocation: Int64, Sendable {
    /// A separate file under `blobs/`.
    case file = 0
    /// One record of a pack.
    case record = 1
    /// Chunks in packs, joined by a recipe.
    case recipe = 2
}

/// A row of the index's table of blobs.
package struct BlobRow: Sendable, Equatable {
    package let id: Int64
    package let digest: Digest
    package let size: Int64
    package let location: BlobLocation
    /// Set exactly when `location` is `.record`.
    package let record: Int64?
    /// Milliseconds since 1970.
    package let created: Int64
    package let used: Int64
    package let hits: Int64
    package let access: Visibility
    /// Whether the blob is never chunked or deduplicated, regardless of its format.
    package let staysWhole: Bool
}

extension SQLiteConnection {
    private static let blobColumns = "id, digest, size, place, record, created, used, hits, access, whole"

    private func readBlob(_ row: SQLiteStatement) throws(StoreError) -> BlobRow {
        BlobRow(
            id: row.integer(0), digest: try row.digest(1), size: row.integer(2),
            location: BlobLocation(rawValue: row.integer(3)) ?? .file,
            record: row.isNull(4) ? nil : row.integer(4), created: row.integer(5), used: row.integer(6),
            hits: row.integer(7), access: Visibility(rawValue: Int(row.integer(8))) ?? .private,
            staysWhole: row.integer(9) != 0)
    }

    package func blob(_ digest: Digest) throws(StoreError) -> BlobRow? {
        try first(
            "SELECT \(Self.blobColumns) FROM blobs WHERE digest = ?", .digest(digest), read: readBlob)
    }

    package func blob(id: Int64) throws(StoreError) -> BlobRow? {
        try first("SELECT \(Self.blobColumns) FROM blobs WHERE id = ?", .integer(id), read: readBlob)
    }

    /// Returns the blobs with these row IDs, omitting those that no longer exist.
    func blobs(ids: [Int64]) throws(StoreError) -> [BlobRow] { try ids.map(blob(id:)).compactMap(\.self) }

    /// Returns at most `limit` blobs with a row ID above `after`, in ID order, for paging without a long read
    /// transaction.
    package func blobs(after: Int64, limit: Int) throws(StoreError) -> [BlobRow] {
        try all(
            "SELECT \(Self.blobColumns) FROM blobs WHERE id > ? ORDER BY id LIMIT ?", .integer(after),
            .integer(limit), read: readBlob)
    }

    /// Returns the row IDs of all whole-file blobs without scanning the small objects, which may be far more
    /// numerous.
    package func blobsInFiles() throws(StoreError) -> [Int64] {
        try all("SELECT id FROM blobs WHERE place = 0") { $0.integer(0) }
    }

    /// Returns at most `limit` deduplicated blobs with a row ID above `after`.
    func deduplicatedBlobs(after: Int64, limit: Int) throws(StoreError) -> [BlobRow] {
        let ids = try all(
            "SELECT blob FROM recipes WHERE blob > ? ORDER BY blob LIMIT ?", .integer(after),
            .integer(Int64(limit))
        ) { $0.integer(0) }
        return try blobs(ids: ids)
    }

    /// Returns at most `limit` whole-file blobs last used before `time`, least recently used first. Continues
    /// after `last`, or starts at the beginning if it is nil.
    package func coldFiles(
        after last: BlobRow? = nil, before time: Int64, limit: Int
    ) throws(StoreError) -> [BlobRow] {
        let ids = try all(
            """
            SELECT id FROM blobs WHERE place = 0 AND (used, id) > (?, ?) AND used < ?
            ORDER BY used, id LIMIT ?
            """, .integer(last?.used ?? .min), .integer(last?.id ?? .min), .integer(time), .integer(limit)
        ) { $0.integer(0) }
        return try blobs(ids: ids)
    }

    /// Inserts a blob and returns its row ID.
    package func insertBlob(
        _ digest: Digest, size: Int64, location: BlobLocation, record: Int64?, now: Int64
    ) throws(StoreError) -> Int64 {
        try run(
            "INSERT INTO blobs(digest, size, place, record, created, used) VALUES (?, ?, ?, ?, ?, ?)",
            .digest(digest), .integer(size), .integer(location.rawValue),
            record.map { .integer($0) } ?? .null,
            .integer(now), .integer(now))
        return lastInsertedRow
    }

    /// Excludes a blob from chunk indexing and deduplication.
    package func keepWhole(blob id: Int64) throws(StoreError) {
        try run("UPDATE blobs SET whole = 1 WHERE id = ?", .integer(id))
    }

    /// Deletes the blob's row. Triggers delete its record and references.
    package func deleteBlob(id: Int64) throws(StoreError) {
        try run("DELETE FROM blobs WHERE id = ?", .integer(id))
    }

    package func totals(_ name: String) throws(StoreError) -> (count: Int64, bytes: Int64) {
        try first("SELECT count, bytes FROM totals WHERE name = ?", .text(name)) {
            ($0.integer(0), $0.integer(1))
        } ?? (0, 0)
    }
}
