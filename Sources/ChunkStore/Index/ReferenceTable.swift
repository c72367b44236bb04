import Support

import struct FoundationEssentials.Date

/// A name of a manifest with its last access time, and the manifest's hits under all of its names.
typealias ManifestUse = (reference: Reference, used: Int64, hits: Int64)

extension SQLiteConnection {
    private static let referenceColumns = """
        refs.name, blobs.digest, blobs.size, refs.learned, refs.checked, refs.origin, refs.validator,
        refs.type, refs.verified, refs.access, refs.h1
        """

    /// Selects the columns that `readReference` expects.
    static let selectReferences =
        "SELECT \(referenceColumns) FROM refs JOIN blobs ON blobs.id = refs.blob"

    func readReference(_ row: SQLiteStatement) throws(StoreError) -> Reference {
        Reference(
            name: try readName(row), digest: try row.digest(1), size: row.integer(2),
            learned: Date(milliseconds: row.integer(3)), checked: Date(milliseconds: row.integer(4)),
            origin: Origin(row.text(5) ?? ""), validator: row.text(6), contentType: row.text(7),
            verified: Verification(rawValue: Int(row.integer(8))) ?? .unverified,
            access: Visibility(rawValue: Int(row.integer(9))) ?? .private, h1: row.text(10))
    }

    private func readName(_ row: SQLiteStatement) throws(StoreError) -> ReferenceName {
        do { return try ReferenceName(row.text(0) ?? "") } catch {
            throw .database(
                code: 11, message: "invalid name in the index: \(error)", doing: "reading references")
        }
    }

    package func reference(_ name: ReferenceName) throws(StoreError) -> Reference? {
        try first(
            """
            \(Self.selectReferences) WHERE refs.name = ?
            """, .text(name.text), read: readReference)
    }

    /// Selects references with their blobs' record locations, as `readPlaced` expects.
    private static let selectPlaced = """
        SELECT \(referenceColumns), refs.used, records.pack, records.offset, records.length
        FROM refs JOIN blobs ON blobs.id = refs.blob LEFT JOIN records ON records.id = blobs.record
        """

    private func readPlaced(_ row: SQLiteStatement) throws(StoreError) -> (Reference, RecordLocation?) {
        let location =
            row.isNull(12)
            ? nil : RecordLocation(pack: row.integer(12), offset: row.integer(13), length: row.integer(14))
        return (try readReference(row), location)
    }

    /// Returns a reference and its blob's record location, which is nil if the blob is not a record.
    func placedReference(_ name: ReferenceName) throws(StoreError) -> (Reference, RecordLocation?)? {
        try first("\(Self.selectPlaced) WHERE refs.name = ?", .text(name.text), read: readPlaced)
    }

    /// Returns at most `limit` references whose names sort after `name`, with their access times.
    func placedReferences(
        after name: String, limit: Int
    ) throws(StoreError) -> [(reference: Reference, location: RecordLocation?, used: Int64)] {
        try all(
            "\(Self.selectPlaced) WHERE refs.name > ? ORDER BY refs.name LIMIT ?", .text(name),
            .integer(limit)
        ) { row throws(StoreError) in
            let (reference, location) = try readPlaced(row)
            return (reference, location, row.integer(11))
        }
    }

    /// Selects the tags and links of image manifests whose names sort after the first parameter.
    private static let selectManifests = """
        SELECT \(referenceColumns), refs.used, blobs.hits FROM refs JOIN blobs ON blobs.id = refs.blob
        WHERE refs.name > ? AND refs.name < 'oci0' AND refs.type IS NOT 'application/octet-stream'
        """

    /// Returns at most `limit` names of manifests that sort after `name`, with their use.
    func manifests(after name: String, limit: Int) throws(StoreError) -> [ManifestUse] {
        try all(
            "\(Self.selectManifests) ORDER BY refs.name LIMIT ?", .text(max(name, "oci/")), .integer(limit)
        ) {
            row throws(StoreError) in (try readReference(row), row.integer(11), row.integer(12))
        }
    }

    /// Returns the names of the most recently requested manifests whose use is not recorded.
    func manifestsWithoutUse(limit: Int) throws(StoreError) -> [Reference] {
        try all(
            """
            \(Self.selectManifests) AND NOT EXISTS (SELECT 1 FROM uses WHERE uses.blob = blobs.id)
            AND blobs.hits > 0 ORDER BY blobs.used DESC LIMIT ?
            """, .text("oci/"), .integer(limit), read: readReference)
    }

    /// Returns some of the tags and links under which a blob is a manifest.
    func manifestNames(of digest: Digest) throws(StoreError) -> [Reference] {
        try all(
            "\(Self.selectManifests) AND blobs.digest = ? LIMIT 16", .text("oci/"), .digest(digest),
            read: readReference)
    }

    /// Returns the references whose name starts with `prefix`, sorted bytewise.
    package func references(prefix: String) throws(StoreError) -> [Reference] {
        let lower = Array(prefix.utf8)
        guard let last = lower.last else {
            return try all(
                "\(Self.selectReferences) ORDER BY refs.name",
                read: readReference)
        }
        // UTF-8 never contains 0xff, so the last byte can always be incremented to get the upper bound.
        return try all(
            """
            \(Self.selectReferences)
            WHERE refs.name >= ? AND refs.name < ? ORDER BY refs.name
            """, .rawText(lower), .rawText(lower.dropLast() + [last + 1]), read: readReference)
    }

    /// Returns the first reference whose name sorts bytewise at or after `start`.
    package func firstReference(from start: String) throws(StoreError) -> Reference? {
        try first(
            """
            \(Self.selectReferences) WHERE refs.name >= ?
            ORDER BY refs.name LIMIT 1
            """, .text(start), read: readReference)
    }

    /// At most `limit` references whose name starts with `prefix` and comes after `name`.
    func references(prefix: String, after name: String, limit: Int) throws(StoreError) -> [Reference] {
        // UTF-8 never contains 0xff, so the prefix followed by 0xff sorts after every name with that prefix.
        try all(
            """
            \(Self.selectReferences)
            WHERE refs.name > ? AND refs.name < ? ORDER BY refs.name LIMIT ?
            """, .text(max(name, prefix)), .rawText(Array(prefix.utf8) + [0xff]), .integer(limit),
            read: readReference)
    }

    /// Returns at most `limit` references whose name sorts after `name`, in the form that the catalog stores.
    func newestReferences(prefix: String, ofTypeOtherThan type: String, limit: Int) throws(StoreError)
        -> [Reference]
    {
        try all(
            """
            \(Self.selectReferences) WHERE refs.name IN (
                SELECT name FROM (SELECT name, learned, type FROM refs WHERE name > ? AND name < ? LIMIT 200000)
                WHERE type != ? ORDER BY learned DESC LIMIT ?)
            ORDER BY refs.learned DESC, refs.name
            """, .text(prefix), .rawText(Array(prefix.utf8) + [0xff]), .text(type), .integer(limit),
            read: readReference)
    }

    func storedReference(_ name: String) throws(StoreError) -> StoredReference? {
        try first(
            """
            SELECT \(Self.referenceColumns), blobs.whole FROM refs JOIN blobs ON blobs.id = refs.blob
            WHERE refs.name = ?
            """, .text(name)
        ) { row throws(StoreError) in
            StoredReference(reference: try readReference(row), staysWhole: row.integer(11) != 0)
        }
    }

    /// Returns the unverified names that start with `prefix`, sorted bytewise.
    func unverifiedNames(prefix: String) throws(StoreError) -> [ReferenceName] {
        // The 0 must be a literal, or SQLite does not use the partial index.
        try all(
            "SELECT name FROM refs WHERE verified = 0 AND name > ? AND name < ? ORDER BY name",
            .text(prefix), .rawText(Array(prefix.utf8) + [0xff]), read: readName)
    }

    package func references(ofBlob id: Int64) throws(StoreError) -> [Reference] {
        try all(
            """
            \(Self.selectReferences) WHERE refs.blob = ?
            ORDER BY refs.name
            """, .integer(id), read: readReference)
    }

    /// Sets a reference to a blob's row, replacing what the name pointed at.
    package func setReference(_ reference: Reference, blob: Int64, now: Int64) throws(StoreError) {
        try run(
            """
            INSERT INTO refs(name, blob, learned, checked, origin, validator, type, verified, access, h1, used)
            VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
            ON CONFLICT(name) DO UPDATE SET blob = excluded.blob, learned = excluded.learned,
                checked = excluded.checked, origin = excluded.origin, validator = excluded.validator,
                type = excluded.type, verified = excluded.verified, access = excluded.access,
                h1 = excluded.h1, used = excluded.used
            """,
            .text(reference.name.text), .integer(blob), .integer(reference.learned.milliseconds),
            .integer(reference.checked.milliseconds), .text(reference.origin.text),
            .text(reference.validator),
            .text(reference.contentType), .integer(reference.verified.rawValue),
            .integer(reference.access.rawValue), .text(reference.h1), .integer(now))
        try run(
            "UPDATE blobs SET access = ? WHERE id = ? AND access < ?",
            .integer(reference.access.rawValue), .integer(blob), .integer(reference.access.rawValue))
    }

    /// Returns true if the reference existed.
    package func removeReference(_ name: ReferenceName) throws(StoreError) -> Bool {
        try run("DELETE FROM refs WHERE name = ?", .text(name.text))
        return changedRows > 0
    }
}

extension SQLiteConnection {
    /// Returns the prefix of each owner that has withheld references.
    func withheldPrefixes() throws -> [String] {
        var prefixes: [String] = []
        var start = WithheldName.prefix
        while let name = try firstReference(from: start).flatMap({ WithheldName($0.name) }) {
            prefixes.append(WithheldName.prefix(of: name.owner))
            // The character after the slash sorts behind all names of this owner.
            start = "\(WithheldName.prefix)\(name.owner)0"
        }
        return prefixes
    }
}
