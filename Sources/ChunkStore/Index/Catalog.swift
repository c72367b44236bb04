import Support

/// A reference and whether its blob is excluded from chunking.
struct StoredReference: Sendable {
    let reference: Reference
    let staysWhole: Bool
}

extension SQLiteConnection {
    /// Returns at most `limit` references after `name` from the index, for comparison with `Catalog.encodedRows`.
    func encodedReferences(after name: String, limit: Int) throws(StoreError) -> [(
        name: String, row: EncodedRow
    )] {
        try all(
            """
            SELECT \(Catalog.comparedColumns), blobs.whole FROM refs JOIN blobs ON blobs.id = refs.blob
            WHERE name > ? ORDER BY name LIMIT ?
            """, .text(name), .integer(limit)
        ) { ($0.text(0) ?? "", $0.encodedRow()) }
    }
}

/// The database `catalog`, a backup of the data that exists only in the index (Sources/ChunkStore/store-format.md). Digests
/// can be recomputed from content, but names, pins and chunk numbers cannot.
// Unchecked: used by one thread at a time, under its owner's lock.
final class Catalog: @unchecked Sendable {
    private static let version = 1
    private static let schema = """
        CREATE TABLE refs(
            name TEXT PRIMARY KEY,
            digest BLOB NOT NULL,
            size INTEGER NOT NULL,
            learned INTEGER NOT NULL,
            checked INTEGER NOT NULL,
            origin TEXT NOT NULL,
            validator TEXT,
            type TEXT,
            verified INTEGER NOT NULL,
            access INTEGER NOT NULL,
            h1 TEXT) WITHOUT ROWID;
        CREATE TABLE whole(digest BLOB PRIMARY KEY) WITHOUT ROWID;
        CREATE TABLE pins(pattern TEXT PRIMARY KEY) WITHOUT ROWID;
        CREATE TABLE chunks(number INTEGER PRIMARY KEY, id BLOB NOT NULL);
        CREATE TABLE mark(store INTEGER NOT NULL, commits INTEGER NOT NULL)
        """
    /// Selects the columns that `SQLiteConnection.readReference` expects.
    static let select = """
        SELECT name, digest, size, learned, checked, origin, validator, type, verified, access, h1 FROM refs
        """
    /// The columns in which a difference makes `set` write a row.
    fileprivate static let comparedColumns =
        "name, digest, learned, origin, validator, type, verified, refs.access, h1"

    let connection: SQLiteConnection

    /// Opens the catalog, recreating it if it is missing or unusable. Blocks.
    init(_ path: String, in databases: DatabaseFiles) throws(StoreError) {
        connection = try AuxiliaryDatabase.open(
            path, schema: Self.schema, version: Self.version, in: databases)
    }

    /// Opens an existing catalog read-only. Returns nil if there is no usable one.
    init?(reading path: String, in databases: DatabaseFiles) {
        guard let connection = try? SQLiteConnection(path: path, writable: false, files: databases),
            (try? connection.schemaVersion()) == Self.version
        else { return nil }
        self.connection = connection
    }

    /// Returns the index generation for which the catalog is complete, or nil if that is unknown.
    func mark() throws(StoreError) -> IndexGeneration? {
        try connection.first("SELECT store, commits FROM mark") {
            IndexGeneration(store: $0.integer(0), commits: $0.integer(1))
        }
    }

    func setMark(_ mark: IndexGeneration?) throws(StoreError) {
        try connection.run("DELETE FROM mark")
        guard let mark else { return }
        try connection.run("INSERT INTO mark VALUES (?, ?)", .integer(mark.store), .integer(mark.commits))
    }

    /// Returns the names after `name` up to and including `last`, or to the end if `last` is nil.
    func names(after name: String, through last: String?) throws(StoreError) -> [String] {
        let end: SQLValue = last.map { .text($0) } ?? .rawText([0xff])
        return try connection.all(
            "SELECT name FROM refs WHERE name > ? AND name <= ?", .text(name), end
        ) { $0.text(0) ?? "" }
    }

    /// Returns at most `limit` of the rows that `names` lists. A row that equals the index's needs no update. The last
    /// column is 0, so the reference to a blob that must stay whole is never equal.
    func encodedRows(after name: String, through last: String?, limit: Int) throws(StoreError) -> [EncodedRow]
    {
        let end: SQLValue = last.map { .text($0) } ?? .rawText([0xff])
        return try connection.all(
            "SELECT \(Self.comparedColumns), 0 FROM refs WHERE name > ? AND name <= ? ORDER BY name LIMIT ?",
            .text(name), end, .integer(limit)
        ) { $0.encodedRow() }
    }

    /// Writes a reference, unless the stored one differs at most in its validation time.
    func set(_ cached: StoredReference) throws(StoreError) {
        let reference = cached.reference
        try connection.run(
            """
            INSERT INTO refs VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
            ON CONFLICT(name) DO UPDATE SET digest = excluded.digest, size = excluded.size, learned = excluded.learned,
                checked = excluded.checked, origin = excluded.origin, validator = excluded.validator,
                type = excluded.type, verified = excluded.verified, access = excluded.access, h1 = excluded.h1
            WHERE (digest, learned, origin, validator, type, verified, access, h1) IS NOT
                (excluded.digest, excluded.learned, excluded.origin, excluded.validator, excluded.type,
                    excluded.verified, excluded.access, excluded.h1)
            """,
            .text(reference.name.text), .digest(reference.digest), .integer(reference.size),
            .integer(reference.learned.milliseconds),
            .integer(reference.checked.milliseconds), .text(reference.origin.text),
            .text(reference.validator),
            .text(reference.contentType), .integer(reference.verified.rawValue),
            .integer(reference.access.rawValue), .text(reference.h1))
        if cached.staysWhole {
            try connection.run("INSERT OR IGNORE INTO whole VALUES (?)", .digest(reference.digest))
        }
    }

    func remove(_ name: String) throws(StoreError) {
        try connection.run("DELETE FROM refs WHERE name = ?", .text(name))
    }

    func setPins(_ patterns: [String]) throws(StoreError) {
        try connection.run("DELETE FROM pins")
        for pattern in patterns { try connection.run("INSERT INTO pins VALUES (?)", .text(pattern)) }
    }

    func add(_ chunks: [(number: Int64, id: ChunkID)]) throws(StoreError) {
        for chunk in chunks {
            try connection.run(
                "INSERT OR REPLACE INTO chunks VALUES (?, ?)", .integer(chunk.number), .blob(chunk.id.bytes))
        }
    }

    func forgetChunks() throws(StoreError) { try connection.run("DELETE FROM chunks") }

    /// Runs `body` in a transaction that survives a power failure. Nothing changes if `body` throws.
    func durably(_ body: () throws -> Void) throws {
        try connection.run("PRAGMA synchronous = FULL")
        defer { try? connection.run("PRAGMA synchronous = NORMAL") }
        try connection.transaction(body)
    }
}
