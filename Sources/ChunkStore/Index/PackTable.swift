extension SQLiteConnection {
    package func record(_ id: Int64) throws(StoreError) -> RecordLocation? {
        try first("SELECT pack, offset, length FROM records WHERE id = ?", .integer(id)) {
            RecordLocation(pack: $0.integer(0), offset: $0.integer(1), length: $0.integer(2))
        }
    }

    package func records(ofPack pack: Int64) throws(StoreError) -> [(id: Int64, location: RecordLocation)] {
        try all("SELECT id, offset, length FROM records WHERE pack = ? ORDER BY offset", .integer(pack)) {
            ($0.integer(0), RecordLocation(pack: pack, offset: $0.integer(1), length: $0.integer(2)))
        }
    }

    /// Inserts a record and returns its row ID, which stays the same when the record moves.
    package func insertRecord(_ location: RecordLocation) throws(StoreError) -> Int64 {
        try run(
            "INSERT INTO records(pack, offset, length) VALUES (?, ?, ?)", .integer(location.pack),
            .integer(location.offset), .integer(location.length))
        return lastInsertedRow
    }

    package func moveRecord(_ id: Int64, to location: RecordLocation) throws(StoreError) {
        try run(
            "UPDATE records SET pack = ?, offset = ?, length = ? WHERE id = ?", .integer(location.pack),
            .integer(location.offset), .integer(location.length), .integer(id))
    }

    package func packs() throws(StoreError) -> [PackRow] {
        try all("SELECT id, length, live, sealed FROM packs ORDER BY id") {
            PackRow(
                id: $0.integer(0), length: $0.integer(1), live: $0.integer(2), sealed: $0.integer(3) != 0)
        }
    }

    /// Returns the total size of packs and whole blobs, as `SpaceAccount` counts it.
    func storedBytes() throws(StoreError) -> Int64 {
        try totals("files").bytes + packs().reduce(0) { $0 + $1.length }
    }

    package func setPack(_ id: Int64, length: Int64, sealed: Bool) throws(StoreError) {
        try run(
            """
            INSERT INTO packs(id, length, sealed) VALUES (?, ?, ?)
            ON CONFLICT(id) DO UPDATE SET length = excluded.length, sealed = excluded.sealed
            """, .integer(id), .integer(length), .integer(sealed ? 1 : 0))
    }

    package func deletePack(_ id: Int64) throws(StoreError) {
        try run("DELETE FROM packs WHERE id = ?", .integer(id))
    }
}
