import Deflate

/// The tables of `index.sqlite` and their migrations (Sources/ChunkStore/store-format.md).
package enum Schema {
    /// Each entry takes the schema from version `offset` to `offset + 1`.
    package static let migrations: [String] = [
        core, recipes, wholeBlobs, images, fewOfMany, unchanged, unchanged, unchanged,
        unchanged,
    ]
    /// Features that earlier releases cannot read, with the schema version that locks those releases out. The
    /// version is raised only when a feature is first used, so they can open the store until then.
    enum NewerSchema: Int {
        /// Deduplicated layers. Earlier releases would consider the recipe corrupt and remove the layer.
        case deduplicatedLayers = 6
        /// Chunks stored as deltas.
        case deltas = 7
        /// Layers compressed by encoders that earlier releases do not know.
        case moreEncoders = 8
        /// Layers with expanded inner streams.
        case innerStreams = 9

        /// The feature that a layer with these compression parameters requires.
        init(of layer: CompressionParameters) {
            if !layer.inner.isEmpty {
                self = .innerStreams
                return
            }
            switch layer.encoder {
            case .go(level: 2...3), .klauspost(level: 7...9, _): self = .moreEncoders
            default: self = layer.members.isEmpty ? .deduplicatedLayers : .moreEncoders
            }
        }
    }
    private static let laterMigrations = 4

    package static var current: Int { migrations.count }

    private static let core = """
        CREATE TABLE state(key TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT ROWID;
        INSERT INTO state VALUES ('clean', 0);
        CREATE TABLE totals(name TEXT PRIMARY KEY, count INTEGER NOT NULL, bytes INTEGER NOT NULL)
            WITHOUT ROWID;
        INSERT INTO totals VALUES ('blobs', 0, 0), ('files', 0, 0), ('refs', 0, 0), ('records', 0, 0);

        CREATE TABLE packs(
            id INTEGER PRIMARY KEY,
            length INTEGER NOT NULL,
            live INTEGER NOT NULL DEFAULT 0,
            sealed INTEGER NOT NULL DEFAULT 0);
        CREATE TABLE records(
            id INTEGER PRIMARY KEY,
            pack INTEGER NOT NULL,
            offset INTEGER NOT NULL,
            length INTEGER NOT NULL);
        CREATE INDEX records_of_pack ON records(pack, offset);
        CREATE TRIGGER record_added AFTER INSERT ON records BEGIN
            UPDATE packs SET live = live + NEW.length WHERE id = NEW.pack;
            UPDATE totals SET count = count + 1, bytes = bytes + NEW.length WHERE name = 'records';
        END;
        CREATE TRIGGER record_dropped AFTER DELETE ON records BEGIN
            UPDATE packs SET live = live - OLD.length WHERE id = OLD.pack;
            UPDATE totals SET count = count - 1, bytes = bytes - OLD.length WHERE name = 'records';
        END;
        CREATE TRIGGER record_moved AFTER UPDATE OF pack ON records BEGIN
            UPDATE packs SET live = live - OLD.length WHERE id = OLD.pack;
            UPDATE packs SET live = live + NEW.length WHERE id = NEW.pack;
            UPDATE totals SET bytes = bytes + NEW.length - OLD.length WHERE name = 'records';
        END;

        CREATE TABLE blobs(
            id INTEGER PRIMARY KEY,
            digest BLOB NOT NULL UNIQUE,
            size INTEGER NOT NULL,
            place INTEGER NOT NULL,
            record INTEGER,
            created INTEGER NOT NULL,
            used INTEGER NOT NULL,
            hits INTEGER NOT NULL DEFAULT 0,
            access INTEGER NOT NULL DEFAULT 0);
        CREATE TRIGGER blob_added AFTER INSERT ON blobs BEGIN
            UPDATE totals SET count = count + 1, bytes = bytes + NEW.size WHERE name = 'blobs';
            UPDATE totals SET count = count + 1, bytes = bytes + NEW.size
                WHERE name = 'files' AND NEW.place = 0;
        END;
        CREATE TRIGGER blob_dropped AFTER DELETE ON blobs BEGIN
            UPDATE totals SET count = count - 1, bytes = bytes - OLD.size WHERE name = 'blobs';
            UPDATE totals SET count = count - 1, bytes = bytes - OLD.size
                WHERE name = 'files' AND OLD.place = 0;
            DELETE FROM records WHERE id = OLD.record;
            DELETE FROM refs WHERE blob = OLD.id;
        END;
        CREATE TRIGGER blob_moved AFTER UPDATE OF place ON blobs BEGIN
            UPDATE totals SET count = count - 1, bytes = bytes - OLD.size
                WHERE name = 'files' AND OLD.place = 0;
            UPDATE totals SET count = count + 1, bytes = bytes + NEW.size
                WHERE name = 'files' AND NEW.place = 0;
        END;

        CREATE TABLE refs(
            name TEXT PRIMARY KEY,
            blob INTEGER NOT NULL,
            learned INTEGER NOT NULL,
            checked INTEGER NOT NULL,
            origin TEXT NOT NULL,
            validator TEXT,
            type TEXT,
            verified INTEGER NOT NULL,
            access INTEGER NOT NULL,
            h1 TEXT,
            used INTEGER NOT NULL) WITHOUT ROWID;
        CREATE INDEX refs_of_blob ON refs(blob);
        CREATE TRIGGER ref_added AFTER INSERT ON refs BEGIN
            UPDATE totals SET count = count + 1 WHERE name = 'refs';
        END;
        CREATE TRIGGER ref_dropped AFTER DELETE ON refs BEGIN
            UPDATE totals SET count = count - 1 WHERE name = 'refs';
        END;

        CREATE TABLE pins(pattern TEXT PRIMARY KEY, made INTEGER NOT NULL) WITHOUT ROWID;
        """

    /// Blobs that are never cut into chunks.
    private static let wholeBlobs = "ALTER TABLE blobs ADD COLUMN whole INTEGER NOT NULL DEFAULT 0"

    /// Partial indexes that avoid full scans in queries that run at every start or every minute.
    private static let fewOfMany = """
        CREATE INDEX blobs_in_files ON blobs(used) WHERE place = 0;
        CREATE INDEX refs_unverified ON refs(name) WHERE verified = 0;
        """

    private static let unchanged = "SELECT 1"

    /// Raises the schema version for a feature. Call this before storing content that uses it, in the same
    /// transaction.
    static func allow(_ form: NewerSchema, in connection: SQLiteConnection) throws(StoreError) {
        let version = form.rawValue
        if try connection.schemaVersion() < version { try connection.run("PRAGMA user_version = \(version)") }
    }

    /// Migrates an index to the current version and installs the trigger that counts opens.
    /// - Throws: `StoreError.newerFormat` for an index of a later release, which is left unchanged.
    package static func migrate(_ connection: SQLiteConnection) throws(StoreError) {
        try migrate(connection, through: Array(migrations.dropLast(laterMigrations)))
        if try !connection.countsOpenings() { try change(connection, by: countedOpenings) }
        if try !connection.hasPieceStateTable() { try change(connection, by: pieceStates) }
        if try !connection.hasUseTable() { try change(connection, by: uses) }
    }

    /// Applies only the given migrations, each in its own transaction.
    package static func migrate(
        _ connection: SQLiteConnection, through migrations: [String]
    ) throws(StoreError) {
        let version = try connection.schemaVersion()
        guard version <= current else {
            throw .newerFormat(what: connection.path, found: version, supported: current)
        }
        guard version < migrations.count else { return }
        for next in version..<migrations.count {
            try change(connection, by: "\(migrations[next]); PRAGMA user_version = \(next + 1)")
        }
    }

    private static func change(_ connection: SQLiteConnection, by statements: String) throws(StoreError) {
        try connection.run("BEGIN IMMEDIATE")
        do throws(StoreError) {
            try connection.run(statements)
            try connection.run("COMMIT")
        } catch {
            try? connection.run("ROLLBACK")
            throw error
        }
    }
}

extension SQLiteConnection {
    /// Returns 0 for an empty database.
    func schemaVersion() throws(StoreError) -> Int {
        try first("PRAGMA user_version") { Int($0.integer(0)) } ?? 0
    }
}
