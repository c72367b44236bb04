import Support

extension Schema {
    /// The states of blobs with several pieces. Earlier releases ignore the table, so it needs no schema version, and its
    /// trigger keeps it consistent while they run.
    static let pieceStates = """
        CREATE TABLE piece_states(blob INTEGER PRIMARY KEY, states BLOB NOT NULL);
        CREATE TRIGGER piece_states_dropped AFTER DELETE ON blobs BEGIN
            DELETE FROM piece_states WHERE blob = OLD.id;
        END
        """
}

extension SQLiteConnection {
    private static let checksumSize = 8

    func hasPieceStateTable() throws(StoreError) -> Bool {
        try first("SELECT 1 FROM sqlite_schema WHERE name = 'piece_states'", read: { _ in true }) ?? false
    }

    /// Returns nil if the blob has no intact states.
    func pieceStates(of row: BlobRow) throws(StoreError) -> PieceStates? {
        guard row.digest.algorithm == .sha256, row.size > 0 else { return nil }
        let count = PieceStates.pieceCount(of: row.size)
        guard count > 1 else { return PieceStates(ends: [row.digest.bytes]) }
        let stored = try first("SELECT states FROM piece_states WHERE blob = ?", .integer(row.id)) {
            $0.blob(0)
        }
        guard let stored, stored.count == count * SHA256.byteCount + Self.checksumSize else { return nil }
        let body = Array(stored.dropLast(Self.checksumSize))
        guard SHA256.hash(body).starts(with: stored.suffix(Self.checksumSize)),
            body.suffix(SHA256.byteCount).elementsEqual(row.digest.bytes)
        else { return nil }
        return PieceStates(
            ends: stride(from: 0, to: body.count, by: SHA256.byteCount).map {
                Array(body[$0..<$0 + SHA256.byteCount])
            })
    }

    /// Saves the states of a blob that has been verified against its digest.
    func setPieceStates(_ states: PieceStates, ofBlob blob: Int64) throws(StoreError) {
        guard states.ends.count > 1 else { return }
        let body = states.ends.flatMap { $0 }
        try run(
            "INSERT OR REPLACE INTO piece_states VALUES (?, ?)", .integer(blob),
            .blob(body + SHA256.hash(body).prefix(Self.checksumSize)))
    }
}

extension StoreIndex {
    /// Adds the missing states of a blob whose file matches its digest, or replaces wrong ones. If that fails, the next
    /// verification of the whole file tries again.
    func repair(_ states: PieceStates, of row: BlobRow) async {
        guard states.ends.count > 1, (try? await readers.read { try $0.pieceStates(of: row) }) != states
        else { return }
        try? await writer.transaction { stage in
            guard let blob = try stage.connection.blob(row.digest)?.id else { return }
            try stage.connection.setPieceStates(states, ofBlob: blob)
        }
    }
}
