import Support

import struct FoundationEssentials.Date

/// A name and its metadata, as shown in a listing of the store's content.
package struct ListedName: Sendable {
    package let name: String
    package let digest: Digest
    /// The size of the name's blob, in bytes.
    package let size: Int64
    package let contentType: String?
    package let access: Visibility
    /// When the name or its blob was last used, according to `AgeClock`.
    package let used: Date
}

/// A read-only view of the store for large scans. All reads run on one of the store's threads, and none
/// counts as an access.
package struct StoreView {
    private let connection: SQLiteConnection
    private let environment: StoreEnvironment
    private let packFiles: PackFiles

    init(_ connection: SQLiteConnection, _ environment: StoreEnvironment, _ packFiles: PackFiles) {
        (self.connection, self.environment, self.packFiles) = (connection, environment, packFiles)
    }

    /// Returns the prefix of each former owner's `WithheldName`s.
    package func withheldPrefixes() throws -> [String] { try connection.withheldPrefixes() }

    /// Returns at most `limit` names that start with `prefix` and sort after `name`, in bytewise order.
    package func names(prefix: String, after name: String, limit: Int) throws(StoreError) -> [ListedName] {
        try connection.all(
            """
            SELECT refs.name, blobs.digest, blobs.size, refs.type, refs.access, max(refs.used, blobs.used)
            FROM refs JOIN blobs ON blobs.id = refs.blob
            WHERE refs.name > ? AND refs.name < ? ORDER BY refs.name LIMIT ?
            """, .text(max(name, prefix)), .rawText(Array(prefix.utf8) + [0xff]), .integer(limit)
        ) { row throws(StoreError) in
            ListedName(
                name: row.text(0) ?? "", digest: try row.digest(1), size: row.integer(2),
                contentType: row.text(3),
                access: Visibility(rawValue: Int(row.integer(4))) ?? .private,
                used: Date(milliseconds: row.integer(5)))
        }
    }

    /// Returns the reference with this name, or nil if there is none.
    package func reference(_ name: ReferenceName) throws(StoreError) -> Reference? {
        try connection.reference(name)
    }

    /// Returns when a name or its blob was last used, according to `AgeClock`.
    package func lastUse(of name: ReferenceName) throws(StoreError) -> Date? {
        try connection.first(
            "SELECT max(refs.used, blobs.used) FROM refs JOIN blobs ON blobs.id = refs.blob WHERE name = ?",
            .text(name.text)
        ) { Date(milliseconds: $0.integer(0)) }
    }

    /// Returns the digest that a name points at, or nil if the name does not exist.
    package func digest(of name: String) throws(StoreError) -> Digest? {
        try connection.first(
            "SELECT digest FROM refs JOIN blobs ON blobs.id = refs.blob WHERE name = ?", .text(name)
        ) { row throws(StoreError) in try row.digest(0) }
    }

    /// Whether the name exists.
    package func has(_ name: String) throws(StoreError) -> Bool {
        try connection.first("SELECT 1 FROM refs WHERE name = ?", .text(name)) { _ in true } ?? false
    }

    /// Whether a name that starts with `prefix` points at a blob.
    package func isNamed(_ digest: Digest, prefix: String) throws(StoreError) -> Bool {
        try connection.first(
            """
            SELECT 1 FROM refs WHERE blob = (SELECT id FROM blobs WHERE digest = ?) AND name > ? AND name < ?
            LIMIT 1
            """, .digest(digest), .text(prefix), .rawText(Array(prefix.utf8) + [0xff])
        ) { _ in true } ?? false
    }

    /// The names that point at a blob, in order.
    package func names(of digest: Digest) throws(StoreError) -> [String] {
        try connection.all(
            "SELECT name FROM refs WHERE blob = (SELECT id FROM blobs WHERE digest = ?) ORDER BY name",
            .digest(digest)
        ) { $0.text(0) ?? "" }
    }

    /// Returns a blob's size, or nil if it is not stored.
    package func size(of digest: Digest) throws(StoreError) -> Int64? {
        try connection.first("SELECT size FROM blobs WHERE digest = ?", .digest(digest)) { $0.integer(0) }
    }

    /// Returns the verified bytes of a document, or nil if it is not stored, longer than `limit`,
    /// deduplicated or corrupt.
    package func document(_ digest: Digest, limit: Int) throws(StoreError) -> [UInt8]? {
        guard let row = try connection.blob(digest), row.size <= limit else { return nil }
        switch row.location {
        case .record:
            guard
                let location = try row.record.flatMap({ id throws(StoreError) in try connection.record(id) }),
                let record = try packFiles.bytesIfThere(location),
                let found = PackRecord.decode(record), found.digest == digest
            else { return nil }
            return found.bytes
        case .file:
            guard let file = try? environment.files.open(environment.layout.blob(digest), .read) else {
                return nil
            }
            let bytes = [UInt8](unsafeUninitializedCapacity: Int(row.size)) { buffer, count in
                count =
                    (try? environment.files.read(
                        from: file, into: UnsafeMutableRawBufferPointer(buffer), at: 0))
                    ?? 0
            }
            return Digest(digest.algorithm, of: bytes) == digest ? bytes : nil
        case .recipe: return nil
        }
    }
}

extension ChunkStore {
    /// Runs `body` with a view of the store on one of the store's threads. Runs it again if the index had to
    /// be rebuilt.
    package func look<Result: Sendable>(
        _ body: @escaping @Sendable (StoreView) throws -> Result
    ) async throws -> Result {
        await blobWriter.commitPendingWrites()
        return try await index.readers.read {
            try body(StoreView($0, self.environment, self.blobReader.packFiles))
        }
    }
}
