import Support

/// A row of the index's table of chunks.
struct ChunkRow: Sendable, Equatable {
    let number: Int64
    let id: ChunkID
    /// The number of recipes that use the chunk.
    let refs: Int64
    let record: RecordLocation
}

extension Schema {
    /// The tables of chunks and recipes. Triggers maintain the reference counts, so deleting a blob always
    /// releases its chunks. Chunk numbers are never reused, because recipes refer to chunks by number.
    static let recipes = """
        CREATE TABLE chunks(
            number INTEGER PRIMARY KEY AUTOINCREMENT,
            id BLOB NOT NULL UNIQUE,
            record INTEGER NOT NULL,
            refs INTEGER NOT NULL DEFAULT 0);
        CREATE INDEX chunks_unused ON chunks(number) WHERE refs = 0;
        CREATE TRIGGER chunk_dropped AFTER DELETE ON chunks BEGIN
            DELETE FROM records WHERE id = OLD.record;
        END;
        CREATE TRIGGER chunk_unused AFTER UPDATE OF refs ON chunks WHEN NEW.refs = 0 BEGIN
            DELETE FROM chunks WHERE number = NEW.number;
        END;
        CREATE TABLE recipes(
            blob INTEGER PRIMARY KEY,
            record INTEGER NOT NULL,
            runs TEXT NOT NULL);
        CREATE TRIGGER recipe_added AFTER INSERT ON recipes BEGIN
            UPDATE chunks SET refs = refs + 1 WHERE number IN (\(chunksOfRuns("NEW")));
        END;
        CREATE TRIGGER recipe_dropped AFTER DELETE ON recipes BEGIN
            DELETE FROM records WHERE id = OLD.record;
            UPDATE chunks SET refs = refs - 1 WHERE number IN (\(chunksOfRuns("OLD")));
        END;
        CREATE TRIGGER folded_blob_dropped AFTER DELETE ON blobs WHEN OLD.place = 2 BEGIN
            DELETE FROM recipes WHERE blob = OLD.id;
        END;
        """

    private static func chunksOfRuns(_ row: String) -> String {
        """
        SELECT chunks.number FROM json_each(\(row).runs) AS run CROSS JOIN chunks
        WHERE chunks.number BETWEEN json_extract(run.value, '$[0]') AND json_extract(run.value, '$[1]')
        """
    }
}

extension SQLiteConnection {
    private static let chunkColumns = """
        SELECT chunks.number, chunks.id, chunks.refs, records.pack, records.offset, records.length
        FROM chunks JOIN records ON records.id = chunks.record
        """

    private func readChunk(_ row: SQLiteStatement) throws(StoreError) -> ChunkRow {
        guard let id = ChunkID(row.blob(1)) else {
            throw .database(code: 11, message: "invalid chunk ID in the index", doing: "reading chunks")
        }
        let location = RecordLocation(pack: row.integer(3), offset: row.integer(4), length: row.integer(5))
        return ChunkRow(number: row.integer(0), id: id, refs: row.integer(2), record: location)
    }

    func chunk(_ id: ChunkID) throws(StoreError) -> ChunkRow? {
        try first(Self.chunkColumns + " WHERE chunks.id = ?", .blob(id.bytes), read: readChunk)
    }

    /// Returns the existing chunks with these numbers, using range queries. A layer has thousands of chunks,
    /// and single lookups would delay its first byte too long.
    func chunks(in runs: ChunkRuns) throws(StoreError) -> [Int64: ChunkRow] {
        var chunks: [Int64: ChunkRow] = [:]
        for run in runs.ranges {
            let rows = try all(
                Self.chunkColumns + " WHERE chunks.number BETWEEN ? AND ?", .integer(run.lowerBound),
                .integer(run.upperBound), read: readChunk)
            for row in rows { chunks[row.number] = row }
        }
        return chunks
    }

    /// Returns the highest chunk number, or 0 if there are no chunks.
    func lastChunk() throws(StoreError) -> Int64 {
        try first("SELECT max(number) FROM chunks") { $0.integer(0) } ?? 0
    }

    /// Returns the highest chunk number ever assigned, or nil if none was.
    func lastGivenChunk() throws(StoreError) -> Int64? {
        try first("SELECT seq FROM sqlite_sequence WHERE name = 'chunks'") { $0.integer(0) }
    }

    /// Counts the chunks with a full scan.
    func chunkCount() throws(StoreError) -> Int64 {
        try first("SELECT count(*) FROM chunks") { $0.integer(0) } ?? 0
    }

    /// Returns at most `limit` chunks with a number above `number`, in order.
    func chunkNumbers(after number: Int64, limit: Int) throws(StoreError) -> [(number: Int64, id: ChunkID)] {
        try all(
            "SELECT number, id FROM chunks WHERE number > ? ORDER BY number LIMIT ?", .integer(number),
            .integer(limit), read: readNumber)
    }

    private func readNumber(_ row: SQLiteStatement) throws(StoreError) -> (number: Int64, id: ChunkID) {
        guard let id = ChunkID(row.blob(1)) else {
            throw .database(code: 11, message: "invalid chunk ID", doing: "reading chunk numbers")
        }
        return (row.integer(0), id)
    }

    /// Inserts an unreferenced chunk and returns its number. An existing chunk keeps its number.
    func insertChunk(_ id: ChunkID, at location: RecordLocation) throws(StoreError) -> Int64 {
        if let known = try chunk(id) { return known.number }
        let record = try insertRecord(location)
        try run("INSERT INTO chunks(id, record) VALUES (?, ?)", .blob(id.bytes), .integer(record))
        return lastInsertedRow
    }

    /// Deletes the chunks that no recipe uses, which failed deduplications leave behind.
    func deleteUnusedChunks() throws(StoreError) { try run("DELETE FROM chunks WHERE refs = 0") }

    func countChunks(in runs: ChunkRuns) throws(StoreError) -> Int {
        var count = 0
        for run in runs.ranges {
            count +=
                try first(
                    "SELECT count(*) FROM chunks WHERE number BETWEEN ? AND ?", .integer(run.lowerBound),
                    .integer(run.upperBound)
                ) { Int($0.integer(0)) } ?? 0
        }
        return count
    }

    func insertRecipe(blob: Int64, record: RecordLocation, runs: ChunkRuns) throws(StoreError) {
        let record = try insertRecord(record)
        try run(
            "INSERT INTO recipes(blob, record, runs) VALUES (?, ?, ?)", .integer(blob), .integer(record),
            .text(runs.json))
    }

    /// Deletes the blob's recipe and decrements its chunks' reference counts.
    func deleteRecipe(blob: Int64) throws(StoreError) {
        try run("DELETE FROM recipes WHERE blob = ?", .integer(blob))
    }

    /// Returns the location of a blob's recipe and the numbers of the chunks that it uses.
    func recipe(blob: Int64) throws(StoreError) -> (record: RecordLocation, runs: ChunkRuns)? {
        try first(
            """
            SELECT pack, offset, length, runs FROM recipes JOIN records ON records.id = record WHERE blob = ?
            """, .integer(blob)
        ) { row in
            let location = RecordLocation(
                pack: row.integer(0), offset: row.integer(1), length: row.integer(2))
            return (location, ChunkRuns(json: row.text(3) ?? ""))
        }
    }

    /// Returns the blobs whose recipes use a chunk, directly or as a delta base.
    func blobs(usingChunk number: Int64) throws(StoreError) -> [BlobRow] {
        let ids = try all(
            """
            SELECT blob FROM recipes WHERE EXISTS (SELECT 1 FROM json_each(runs) AS run
                WHERE ? BETWEEN json_extract(run.value, '$[0]') AND json_extract(run.value, '$[1]'))
            """, .integer(number)
        ) { $0.integer(0) }
        return try blobs(ids: ids)
    }

    /// Returns the blobs that need a record: as their content, their recipe or one of their chunks. Scans the tables.
    func blobs(usingRecord record: Int64) throws(StoreError) -> [BlobRow] {
        let chunk = try first("SELECT number FROM chunks WHERE record = ?", .integer(record)) {
            $0.integer(0)
        }
        if let chunk { return try blobs(usingChunk: chunk) }
        let ids = try all(
            "SELECT id FROM blobs WHERE record = ?1 UNION SELECT blob FROM recipes WHERE record = ?1",
            .integer(record)
        ) { $0.integer(0) }
        return try blobs(ids: ids)
    }

    func setPlace(_ location: BlobLocation, ofBlob id: Int64) throws(StoreError) {
        try run("UPDATE blobs SET place = ? WHERE id = ?", .integer(location.rawValue), .integer(id))
    }
}

/// A set of chunk numbers stored as ranges, since a blob's chunks are mostly consecutive. A recipe's set
/// includes its chunks and their delta bases.
struct ChunkRuns: Equatable, Sendable {
    /// Sorted, non-adjacent closed ranges.
    private(set) var ranges: [ClosedRange<Int64>] = []

    init(_ numbers: some Sequence<Int64>) {
        for number in Set(numbers).sorted() {
            if let last = ranges.last, last.upperBound + 1 == number {
                ranges[ranges.count - 1] = last.lowerBound...number
            } else {
                ranges.append(number...number)
            }
        }
    }

    /// Parses the output of `json`.
    init(json: String) {
        let numbers = json.utf8.split { !(0x30...0x39).contains($0) }.compactMap { Int64(Substring($0)) }
        for index in stride(from: 1, to: numbers.count, by: 2) where numbers[index - 1] <= numbers[index] {
            ranges.append(numbers[index - 1]...numbers[index])
        }
    }

    /// The number of chunk numbers in the set.
    var count: Int { ranges.reduce(0) { $0 + Int($1.upperBound - $1.lowerBound) + 1 } }

    /// The form `[[first,last],...]`, which the index stores and its triggers read.
    var json: String {
        "[" + ranges.map { "[\($0.lowerBound),\($0.upperBound)]" }.joined(separator: ",") + "]"
    }
}
