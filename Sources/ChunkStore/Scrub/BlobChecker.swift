import Deflate
import Support

/// Reads blobs from disk in full and verifies them against their digests.
struct BlobChecker: Sendable {
    let environment: StoreEnvironment
    let index: StoreIndex
    let blobReader: BlobReader
    let chunkReader: ChunkReader
    /// Whether a deduplicated layer is recompressed and verified against its digest. That takes hundreds of times
    /// the CPU time of verifying its recipe and its chunks, each of which has a hash of its own.
    var recompresses = true

    /// Checks blobs in order until one is corrupt or 64 KiB are read. Small blobs are batched, because a
    /// thread switch and rate limiting would cost more than the check.
    ///
    /// - Parameter rows: sorted by ID.
    /// - Returns: the results for a prefix of `rows`, at least one.
    func check(_ rows: ArraySlice<BlobRow>, pace: (Int) -> Bool) throws -> [BlobCheckResult] {
        let together: Int64 = 64 << 10
        var findings: [BlobCheckResult] = []
        var (seen, unpaced): (Int64, Int) = (0, 0)
        let batch = rows.prefix { row in
            if seen >= together { return false }
            seen += row.size
            return true
        }
        for (row, intactLength) in zip(batch, try intactRecords(batch)) {
            if let intactLength {
                unpaced += intactLength
                findings.append(.sound())
                continue
            }
            let finding = try check(row) { bytes in
                unpaced += bytes
                guard unpaced >= together else { return true }
                defer { unpaced = 0 }
                return pace(unpaced)
            }
            findings.append(finding)
            switch finding {
            case .sound, .changed: continue
            case .damaged, .stopped: return findings
            }
        }
        if !pace(unpaced) { findings[findings.count - 1] = .stopped }
        return findings
    }

    /// Verifies the small blobs among `rows` with one query, and one read for each run of adjacent records.
    /// - Returns: for each row, the length of its intact record, or nil if the blob needs a check of its own.
    private func intactRecords(_ rows: ArraySlice<BlobRow>) throws -> [Int?] {
        var lengths = [Int?](repeating: nil, count: rows.count)
        let locations = try index.readers.readHere { try $0.recordLocations(of: rows) }
        var next = 0
        while next < rows.count {
            let start = next
            next += 1
            guard let first = locations[start] else { continue }
            var end = first.offset + first.length
            while next < rows.count, let record = locations[next], record.pack == first.pack,
                record.offset == end
            {
                end += record.length
                next += 1
            }
            let run = RecordLocation(pack: first.pack, offset: first.offset, length: end - first.offset)
            // After a read error, the individual checks find out which records it affects.
            var bytes = ((try? blobReader.packFiles.bytes(run)) ?? [])[...]
            for position in start..<next {
                let length = Int(locations[position]?.length ?? 0)
                if PackRecord.decode(Array(bytes.prefix(length)))?.digest
                    == rows[rows.startIndex + position].digest
                {
                    lengths[position] = length
                }
                bytes = bytes.dropFirst(length)
            }
        }
        return lengths
    }

    /// Reads a blob in any storage form from disk and verifies it against its digest. Blocks.
    ///
    /// - Parameter pace: receives the size of each read; returning false stops the check.
    func check(_ row: BlobRow, pace: (Int) -> Bool) throws -> BlobCheckResult {
        try index.readers.readHere { connection in
            let finding: BlobCheckResult
            do {
                finding =
                    switch row.location {
                    case .file: try checkFile(row, pace)
                    case .record: try checkRecord(row, with: connection, pace)
                    case .recipe: try checkRecipe(row, with: connection, pace)
                    }
            } catch ChunkingError.stopped {
                // The blob was evicted.
                finding = .changed
            } catch StoreError.damaged(_, let what) {
                finding = .damaged(what)
            } catch StoreError.file(let error) where error.isDamage {
                finding = .damaged("\(error)")
            }
            if case .damaged = finding, try connection.blob(row.digest) != row { return .changed }
            return finding
        }
    }

    private func checkFile(_ row: BlobRow, _ pace: (Int) -> Bool) throws -> BlobCheckResult {
        guard let source = try blobReader.source(of: row) else { return .damaged("its file is missing") }
        let size = try source.fileSize()
        guard size == row.size else { return .damaged("its file has \(size) bytes instead of \(row.size)") }
        // One pass yields the digest and all states. Starting from the saved states would take as long, and a second
        // pass after a mismatch.
        var hasher = PieceHasher(row.digest.algorithm)
        return try source.hash(0..<size, into: &hasher, pace: pace) ? hasher.result(for: row) : .stopped
    }

    private func checkRecord(
        _ row: BlobRow, with connection: SQLiteConnection, _ pace: (Int) -> Bool
    ) throws -> BlobCheckResult {
        guard let id = row.record, let location = try connection.record(id) else {
            return .damaged("the store index does not record which pack file contains the blob")
        }
        let record = try blobReader.packFiles.bytesIfThere(location)
        if let record {
            if !pace(record.count) { return .stopped }
            if let (digest, _) = PackRecord.decode(record), digest == row.digest { return .sound() }
        }
        // The pack may have been compacted in the meantime.
        guard try connection.record(id) == location else { return .changed }
        return .damaged(
            record == nil
                ? "pack \(location.pack) is missing"
                : "the blob's data in its pack file failed verification")
    }

    private func checkRecipe(
        _ row: BlobRow, with connection: SQLiteConnection, _ pace: (Int) -> Bool
    ) throws -> BlobCheckResult {
        guard let reader = try chunkReader.recipeReader(for: row, with: connection) else {
            return .damaged("it has no chunk list")
        }
        // After an index rebuild, only the digest proves that the recipe's chunk numbers are right.
        if !recompresses, reader.recipe.compression != nil, try connection.rebuilt() == nil {
            return try reader.open.eachPart { pace($0.count) } ? .sound() : .stopped
        }
        guard let digest = try reader.digest(pace: pace) else { return .stopped }
        return digest == row.digest
            ? .sound()
            : .damaged("rebuilding the deduplicated blob produced different data, with the digest \(digest)")
    }
}

extension SQLiteConnection {
    /// Returns the location of each row's record, or nil if it has none that is plausible. The rows are sorted by ID.
    fileprivate func recordLocations(of rows: ArraySlice<BlobRow>) throws(StoreError) -> [RecordLocation?] {
        guard let first = rows.first, let last = rows.last else { return [] }
        var found = try all(
            """
            SELECT blobs.id, pack, offset, length FROM blobs JOIN records ON records.id = blobs.record
            WHERE blobs.id BETWEEN ? AND ? AND place = 1
                AND offset BETWEEN 0 AND 1 << 40 AND length BETWEEN 0 AND size + 1024 ORDER BY blobs.id
            """, .integer(first.id), .integer(last.id)
        ) { row in
            (
                id: row.integer(0),
                location: RecordLocation(pack: row.integer(1), offset: row.integer(2), length: row.integer(3))
            )
        }[...]
        return rows.map { row in
            found = found.drop { $0.id < row.id }
            return found.first?.id == row.id ? found.first?.location : nil
        }
    }
}
