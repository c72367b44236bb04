import Support

extension ChunkStore {
    /// How large the store can grow before it evicts.
    package func sizeLimit() async throws -> Int64 {
        let (settings, disk) = (configuration, try await diskLimit())
        return settings.capacity == 0
            ? disk : min(disk, Int64(settings.highWater * Double(settings.capacity)))
    }

    /// How large the disk allows the store to grow, regardless of its capacity.
    package func diskLimit() async throws -> Int64 {
        let free = try await environment.pool.run { [environment] in
            try environment.files.freeSpace(at: environment.layout.root)
        }
        return max(0, space.watermarks.diskLimit(used: usedBytes, free: free))
    }

    /// The size of the originals that are stored as whole files. Reads every row of the index.
    package func originalBytes() async throws -> Int64 {
        let originals = environment.originals
        return try await index.readers.read { connection in
            var (bytes, last) = (Int64(0), Int64(0))
            while case let rows = try connection.blobs(after: last, limit: 1000), let end = rows.last {
                for row in rows where row.location == .file && originals.isOriginal(row.digest) {
                    bytes += row.size
                }
                last = end.id
            }
            return bytes
        }
    }

    /// The size of the content that pins protect, before deduplication.
    package func pinnedBytes() async throws -> Int64 {
        let pins = try await maintenance.pinResolver.pinnedContent()
        return try await index.readers.read { connection in
            var digests = pins.reached
            for pattern in pins.patterns {
                for reference in try connection.references(prefix: pattern.prefix)
                where pattern.matches(reference.name.text) {
                    digests.insert(reference.digest)
                }
            }
            return try digests.reduce(0) { $0 + (try connection.blob($1)?.size ?? 0) }
        }
    }
}
