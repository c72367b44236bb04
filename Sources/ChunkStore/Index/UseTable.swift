import Support

extension Schema {
    /// The zone's use of blobs. Earlier releases ignore the table, so it needs no schema version, and its trigger keeps it
    /// consistent while they run.
    static let uses = """
        CREATE TABLE uses(blob INTEGER PRIMARY KEY, last INTEGER NOT NULL, count INTEGER NOT NULL, part INTEGER NOT NULL);
        CREATE TRIGGER use_dropped AFTER DELETE ON blobs BEGIN
            DELETE FROM uses WHERE blob = OLD.id;
        END
        """
}

/// What the store knows about the use of a blob.
struct BlobUse: Equatable, Sendable {
    var use: ContentUse
    /// Whether the use is that of an image which needs the blob.
    var isPart = false
}

extension SQLiteConnection {
    private static let countScale = 256.0

    func hasUseTable() throws(StoreError) -> Bool {
        try first("SELECT 1 FROM sqlite_schema WHERE name = 'uses'", read: { _ in true }) ?? false
    }

    func use(ofBlob blob: Int64) throws(StoreError) -> BlobUse? {
        try first("SELECT last, count, part FROM uses WHERE blob = ?", .integer(blob)) {
            BlobUse(
                use: ContentUse(last: $0.integer(0), count: Double($0.integer(1)) / Self.countScale),
                isPart: $0.integer(2) != 0)
        }
    }

    /// Does nothing if the blob is not stored.
    func setUse(_ use: BlobUse, of digest: Digest) throws(StoreError) {
        try run(
            "INSERT OR REPLACE INTO uses SELECT id, ?, ?, ? FROM blobs WHERE digest = ?",
            .integer(use.use.last),
            .integer(Int64(use.use.count * Self.countScale)), .integer(use.isPart ? 1 : 0), .digest(digest))
    }
}
