import Deflate
import Support

/// The result of indexing a blob's chunks.
package enum ChunkIndexingOutcome: Int64, Sendable {
    /// The blob was chunked and its chunks are listed.
    case cut = 0
    /// The blob's format is not worth chunking.
    case notWorthwhile = 1
    /// The blob does not conform to the format that it claims.
    case odd = 2
    /// Irreproducible layers, one case per `IrreproducibleLayer`. The values 3, 4 and 8 were written by
    /// releases that could reproduce fewer layers, so those layers are indexed again.
    case encoder = 10
    case members = 11
    case damaged = 5
    case bomb = 6
    case files = 7
    case zstd = 12
    /// A deduplicated layer. Only its file locations are still listed.
    case deduplicated = 9

    init(_ reason: IrreproducibleLayer) {
        switch reason {
        case .encoder: self = .encoder
        case .members: self = .members
        case .damaged: self = .damaged
        case .bomb: self = .bomb
        case .files: self = .files
        case .zstd: self = .zstd
        }
    }
}

/// The database `derived.sqlite`, which lists the chunks of whole blobs and their locations. It can be
/// recomputed from the blobs, so it is rarely synced and is discarded if it is corrupt.
final class ChunkLocationDatabase {
    private static let version = 2
    private static let schema = """
        CREATE TABLE settled(
            blob INTEGER PRIMARY KEY,
            digest BLOB NOT NULL UNIQUE,
            settlement INTEGER NOT NULL);
        CREATE TABLE places(
            chunk BLOB NOT NULL,
            blob INTEGER NOT NULL,
            offset INTEGER NOT NULL,
            length INTEGER NOT NULL,
            PRIMARY KEY(chunk, blob, offset)) WITHOUT ROWID;
        CREATE INDEX places_of_blob ON places(blob)
        """
    /// Layer recipes in the form sent to peers, and the layers' file locations. These tables are created
    /// separately, so that adding them does not require reindexing.
    private static let recipes = """
        CREATE TABLE IF NOT EXISTS recipes(blob INTEGER PRIMARY KEY, recipe BLOB NOT NULL);
        CREATE TABLE IF NOT EXISTS files(
            name INTEGER NOT NULL,
            blob INTEGER NOT NULL,
            start INTEGER NOT NULL,
            length INTEGER NOT NULL,
            PRIMARY KEY(name, blob)) WITHOUT ROWID;
        CREATE INDEX IF NOT EXISTS files_of_blob ON files(blob)
        """

    private let connection: SQLiteConnection

    /// Opens the database, recreating it if it is missing, corrupt or of another version. Blocks.
    init(path: String, in databases: DatabaseFiles) throws {
        connection = try AuxiliaryDatabase.open(
            path, schema: Self.schema, version: Self.version, in: databases)
        try connection.run(Self.recipes)
    }

    /// Returns at most `limit` indexed blobs whose row is above `after`.
    func indexedBlobs(after: Int64, limit: Int) throws -> [(row: Int64, digest: Digest, isDeduplicated: Bool)]
    {
        try connection.all(
            "SELECT blob, digest, settlement FROM settled WHERE blob > ? ORDER BY blob LIMIT ?",
            .integer(after),
            .integer(limit)
        ) { row throws(StoreError) in
            (row.integer(0), try row.digest(1), row.integer(2) == ChunkIndexingOutcome.deduplicated.rawValue)
        }
    }

    func indexingOutcome(of digest: Digest) throws -> ChunkIndexingOutcome? {
        try connection.first("SELECT settlement FROM settled WHERE digest = ?", .digest(digest)) {
            ChunkIndexingOutcome(rawValue: $0.integer(0))
        } ?? nil
    }

    /// Records the result of indexing a blob.
    /// - Parameter recipe: a layer's recipe, which is stored along with the layer's file locations.
    func record(
        _ indexingOutcome: ChunkIndexingOutcome, of digest: Digest,
        chunks: [(id: ChunkID, range: Range<Int64>)],
        recipe: Recipe? = nil
    ) throws {
        try connection.transaction {
            let blob = try insert(indexingOutcome, of: digest)
            for chunk in chunks {
                try connection.run(
                    "INSERT OR IGNORE INTO places VALUES (?, ?, ?, ?)", .blob(chunk.id.bytes), .integer(blob),
                    .integer(chunk.range.lowerBound), .integer(Int64(chunk.range.count)))
            }
            guard let recipe else { return }
            try connection.run(
                "INSERT OR REPLACE INTO recipes VALUES (?, ?)", .integer(blob), .blob(recipe.encoded()))
            try recordFiles(of: recipe, row: blob)
        }
    }

    /// - Returns: the blob's new row, which has no other entries yet.
    private func insert(_ indexingOutcome: ChunkIndexingOutcome, of digest: Digest) throws -> Int64 {
        try drop(digest)
        try connection.run(
            "INSERT INTO settled(digest, settlement) VALUES (?, ?)", .digest(digest),
            .integer(indexingOutcome.rawValue))
        return connection.lastInsertedRow
    }

    /// Whether the database lists the layers that were deduplicated before it was created.
    var knowsDeduplicated: Bool {
        get throws { try connection.first("PRAGMA application_id") { $0.integer(0) } == 1 }
    }

    func setKnowsDeduplicated() throws { try connection.run("PRAGMA application_id = 1") }

    /// Lists a deduplicated layer that was indexed in an earlier database.
    func recordDeduplicated(_ recipe: Recipe) throws {
        guard try indexingOutcome(of: recipe.blob) == nil else { return }
        try connection.transaction {
            try recordFiles(of: recipe, row: try insert(.deduplicated, of: recipe.blob))
        }
    }

    /// Records that an indexed blob was deduplicated. Only layers keep an entry.
    func recordDeduplicated(_ digest: Digest) throws {
        try connection.transaction {
            let row = try connection.first(
                "SELECT blob FROM settled WHERE digest = ? AND blob IN (SELECT blob FROM files)",
                .digest(digest)
            ) { $0.integer(0) }
            guard let row else { return try drop(digest) }
            try connection.run("DELETE FROM recipes WHERE blob = ?", .integer(row))
            try connection.run("DELETE FROM places WHERE blob = ?", .integer(row))
            try connection.run(
                "UPDATE settled SET settlement = ? WHERE blob = ?",
                .integer(ChunkIndexingOutcome.deduplicated.rawValue),
                .integer(row))
        }
    }

    func forget(_ digest: Digest) throws { try connection.transaction { try drop(digest) } }

    /// Returns how many bytes of the blob's chunks also occur in other indexed blobs.
    func shared(of digest: Digest) throws -> Int64 {
        // The query avoids work that is quadratic in a chunk's locations: a chunk of zeros can have ten
        // thousand.
        try connection.first(
            """
            SELECT total(length) FROM places AS mine JOIN settled ON settled.blob = mine.blob
            WHERE settled.digest = ? AND (
                EXISTS (SELECT 1 FROM places WHERE chunk = mine.chunk AND blob < mine.blob)
                OR EXISTS (SELECT 1 FROM places WHERE chunk = mine.chunk AND blob > mine.blob))
            """, .digest(digest)
        ) { $0.integer(0) } ?? 0
    }

    /// Returns the total length of the blob's chunks.
    func length(of digest: Digest) throws -> Int64 {
        try connection.first(
            """
            SELECT total(length) FROM places JOIN settled ON settled.blob = places.blob WHERE settled.digest = ?
            """, .digest(digest)
        ) { $0.integer(0) } ?? 0
    }

    /// Returns the blob's distinct chunks and their lengths.
    func chunks(of digest: Digest) throws -> [(id: ChunkID, length: Int64)] {
        try connection.all(
            """
            SELECT DISTINCT chunk, length FROM places JOIN settled ON settled.blob = places.blob
            WHERE settled.digest = ?
            """, .digest(digest)
        ) { row throws(StoreError) in
            guard let id = ChunkID(row.blob(0)) else {
                throw .database(code: 11, message: "invalid chunk ID", doing: "reading derived data")
            }
            return (id, row.integer(1))
        }
    }

    /// Returns the indexed blobs that share the most bytes with this one, and the byte counts.
    func relatives(of digest: Digest) throws -> [(digest: Digest, shared: Int64)] {
        try connection.all(
            """
            SELECT theirs.digest, sum(common.length) AS shared FROM
                (SELECT DISTINCT other.blob AS blob, mine.chunk, mine.length AS length FROM
                    (SELECT DISTINCT me.blob, chunk, length FROM settled AS me
                        JOIN places ON places.blob = me.blob WHERE me.digest = ?) AS mine
                    JOIN places AS other ON other.chunk = mine.chunk AND other.blob <> mine.blob) AS common
                JOIN settled AS theirs ON theirs.blob = common.blob
            GROUP BY common.blob ORDER BY shared DESC LIMIT 16
            """, .digest(digest)
        ) { row throws(StoreError) in (try row.digest(0), row.integer(1)) }
    }

    /// Returns the locations of a chunk within whole blobs.
    func locations(of chunk: ChunkID) throws -> [(digest: Digest, offset: Int64, length: Int64)] {
        try connection.all(
            """
            SELECT settled.digest, offset, length FROM places JOIN settled ON settled.blob = places.blob
            WHERE chunk = ? ORDER BY settled.blob, offset
            """, .blob(chunk.bytes)
        ) { row throws(StoreError) in (try row.digest(0), row.integer(1), row.integer(2)) }
    }

    /// Returns up to 32 blobs that have a chunk in a range of IDs.
    func blobs(withChunkIn range: ChunkID.Bounds) throws -> [Digest] {
        try connection.all(
            """
            SELECT digest FROM settled WHERE blob IN (
                SELECT DISTINCT blob FROM places WHERE chunk BETWEEN ? AND ? ORDER BY blob DESC LIMIT 32)
            """, .blob(range.first), .blob(range.last)
        ) { row throws(StoreError) in try row.digest(0) }
    }

    func recipe(of digest: Digest) throws -> [UInt8]? {
        try connection.first(
            "SELECT recipe FROM recipes JOIN settled USING (blob) WHERE digest = ?", .digest(digest)
        ) { $0.blob(0) }
    }

    private func recordFiles(of recipe: Recipe, row: Int64) throws {
        for file in RecipeFile.of(recipe) {
            try connection.run(
                "INSERT OR REPLACE INTO files VALUES (?, ?, ?, ?)", .integer(file.name), .integer(row),
                .integer(file.range.lowerBound), .integer(Int64(file.range.count)))
        }
    }

    /// Returns the layers and ranges of the files with this name.
    func files(named name: Int64) throws -> [(row: Int64, digest: Digest, range: Range<Int64>)] {
        try connection.all(
            """
            SELECT blob, digest, start, length FROM files JOIN settled USING (blob) WHERE name = ?
            ORDER BY blob DESC LIMIT 16
            """, .integer(name)
        ) { row throws(StoreError) in
            let start = row.integer(2)
            return (row.integer(0), try row.digest(1), start..<start + max(0, row.integer(3)))
        }
    }

    private func drop(_ digest: Digest) throws {
        try connection.run(
            "DELETE FROM recipes WHERE blob = (SELECT blob FROM settled WHERE digest = ?)", .digest(digest))
        try connection.run(
            "DELETE FROM files WHERE blob = (SELECT blob FROM settled WHERE digest = ?)", .digest(digest))
        try connection.run(
            "DELETE FROM places WHERE blob = (SELECT blob FROM settled WHERE digest = ?)", .digest(digest))
        try connection.run("DELETE FROM settled WHERE digest = ?", .digest(digest))
    }
}
